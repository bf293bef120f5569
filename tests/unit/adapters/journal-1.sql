BEGIN TRANSACTION;
CREATE TABLE entries(id INTEGER PRIMARY KEY, at_ms INTEGER, master TEXT, version INTEGER, body TEXT);
INSERT INTO "entries" VALUES(1797508800000,1797508800000,NULL,1,'{"at":"2026-12-17T12:00:00Z","epoch":0,"event":"sentinel-started","fields":{"run_id":"abababababababababababababababababababab"},"id":1797508800000,"master":null,"text":"Sentinel ID is abababababababababababababababababababab"}');
INSERT INTO "entries" VALUES(1797508800001,1797508805000,'mymaster',1,'{"at":"2026-12-17T12:00:05Z","epoch":4,"event":"+sdown","fields":{"instance_type":"master","name":"mymaster","host":"10.0.0.1","port":6379},"id":1797508800001,"master":"mymaster","text":"+sdown master mymaster 10.0.0.1 6379"}');
CREATE TABLE failovers(id INTEGER PRIMARY KEY, at_ms INTEGER, master TEXT, version INTEGER, body TEXT);
INSERT INTO "failovers" VALUES(1797508800001,1797508805000,'mymaster',1,'{"cause":"2 sentinels found the master down, quorum 2","ended_at":"2026-12-17T12:00:06Z","epoch":5,"given_up_because":null,"id":1797508800001,"lag_bytes":null,"leader":"abababababababababababababababababababab","master":"mymaster","mode":"automatic","new_address":"10.0.0.3:6379","not_chosen":{"10.0.0.2:6379":"larger run id"},"old_address":"10.0.0.1:6379","phases":[{"ms":20,"name":"agreement"},{"ms":8,"name":"election"}],"result":"switched","started_at":"2026-12-17T12:00:05Z"}');
COMMIT;
PRAGMA user_version=1;
