# See stock.py. It has no passwords, which do not affect the timing.
apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  common.sh: |
    domain=shop-server.NAMESPACE.svc.cluster.local
    me=$HOSTNAME.$domain
    sentinel() { timeout 3 valkey-cli -h shop-sentinel -p 26379 sentinel "$@"; }
    master() { sentinel get-master-addr-by-name mymaster | head -n 1; }
    healthy_replicas() { sentinel replicas mymaster | grep -c '^slave$'; }
  server.sh: |
    . /scripts/common.sh
    until [ -n "$(master)" ]; do sleep 1; done
    # A restarted master may have older data than its replicas, so it waits to be replaced.
    for _ in $(seq 120); do
      named=$(master)
      if [ -n "$named" ] && { [ "$named" != "$me" ] || [ "$(healthy_replicas)" = 0 ]; }; then break; fi
      sleep 1
    done
    printf 'dir /data\nprotected-mode no\nreplica-announce-ip %s\n' "$me" >/run/valkey/valkey.conf
    if [ "$named" != "$me" ]; then echo "replicaof $named 6379" >>/run/valkey/valkey.conf; fi
    exec valkey-server /run/valkey/valkey.conf
  stop.sh: |
    . /scripts/common.sh
    is_master() { [ "$(valkey-cli role | head -n 1)" = master ]; }
    is_master || exit 0
    for _ in $(seq 10); do [ "$(healthy_replicas)" -ge 2 ] && break; sleep 1; done
    for _ in $(seq 10); do sentinel failover mymaster coordinated | grep -q '^OK' && break; sleep 1; done
    for _ in $(seq 10); do [ "$(master)" != "$me" ] && ! is_master && break; sleep 1; done
  sentinel.sh: |
    . /scripts/common.sh
    cat >/run/valkey/sentinel.conf <<END
    sentinel resolve-hostnames yes
    sentinel announce-hostnames yes
    sentinel monitor mymaster shop-server-0.$domain 6379 2
    sentinel down-after-milliseconds mymaster 5000
    sentinel failover-timeout mymaster 60000
    END
    # It cannot start before that name resolves.
    until valkey-sentinel /run/valkey/sentinel.conf; do sleep 1; done
---
apiVersion: v1
kind: Service
metadata: {name: shop-server}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {component: server}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Service
metadata: {name: shop-sentinel}
spec: {selector: {component: sentinel}, ports: [{port: 26379}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop-server}
spec:
  serviceName: shop-server
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {component: server}}
  template:
    metadata: {labels: {component: server}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: server
          image: docker.io/valkey/valkey:9.1
          command: [sh, /scripts/server.sh]
          lifecycle: {preStop: {exec: {command: [sh, /scripts/stop.sh]}}}
          readinessProbe:
            exec: {command: [sh, -c, "valkey-cli ping | grep -q PONG"]}
            periodSeconds: 2
          resources: {requests: {cpu: 100m}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: scripts, mountPath: /scripts}
            - {name: run, mountPath: /run/valkey}
            - {name: data, mountPath: /data}
      volumes:
        - {name: scripts, configMap: {name: scripts}}
        - {name: run, emptyDir: {medium: Memory}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop-sentinel}
spec:
  serviceName: shop-sentinel
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {component: sentinel}}
  template:
    metadata: {labels: {component: sentinel}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: sentinel
          image: docker.io/valkey/valkey:9.1
          command: [sh, /scripts/sentinel.sh]
          readinessProbe: {tcpSocket: {port: 26379}, periodSeconds: 2}
          resources: {requests: {cpu: 50m}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: scripts, mountPath: /scripts}
            - {name: run, mountPath: /run/valkey}
      volumes:
        - {name: scripts, configMap: {name: scripts}}
        - {name: run, emptyDir: {medium: Memory}}
