# One sentinel. Start it on each of three hosts, with the same sentinel.conf next to this file:
#   docker compose up --detach

services:
  sentinel:
    image: trio-sentinel
    build:
      context: ../..
      dockerfile: docs/deploy/Containerfile
    # Host networking, so that the other sentinels can reach the address that this one announces.
    # Without this line, add "sentinel announce-ip" with the host's address, and publish port 26379.
    network_mode: host
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    volumes:
      - ./sentinel.conf:/etc/trio-sentinel/sentinel.conf:ro
      # - ./sentinel.toml:/etc/trio-sentinel/sentinel.toml:ro
      - state:/var/lib/trio-sentinel
    healthcheck:
      test: [CMD, trio-sentinel, ping]
      interval: 30s
      timeout: 5s

volumes:
  # This sentinel's ID and votes. Do not copy the volume to another sentinel.
  state:
