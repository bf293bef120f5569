# Three sentinels. Change the image and the line "sentinel monitor", then:
#   kubectl apply --filename kubernetes.yaml
# Clients use the name trio-sentinel, port 26379: it resolves to all sentinels that are ready.
#
# To switch over without data loss before a master's pod stops, add this hook to the server container. If no sentinel
# responds, it times out after 24 s, which leaves the server 6 s of the default grace period. If yours needs longer, raise
# terminationGracePeriodSeconds. If the sentinels require a password, set REDISCLI_AUTH in that container.
#   lifecycle:
#     preStop:
#       exec:
#         command:
#           - sh
#           - -c
#           - for try in 1 2 3; do
#             timeout 8 redis-cli -h trio-sentinel -p 26379 sentinel drain $(hostname -f) timeout 7000 |
#             grep -q ^drain && break; done

apiVersion: v1
kind: ConfigMap
metadata:
  name: trio-sentinel
  labels: {app.kubernetes.io/name: trio-sentinel}
data:
  # The sentinels save their state on their volumes, and never rewrite this file. After a change:
  #   kubectl rollout restart statefulset/trio-sentinel
  sentinel.conf: |
    port 26379
    # A pod's address changes, but its DNS name is stable. The servers must announce their names too, each with
    # "replica-announce-ip <pod>.<service>.<namespace>.svc.cluster.local".
    sentinel resolve-hostnames yes
    sentinel announce-hostnames yes
    sentinel monitor mymaster redis-0.redis.default.svc.cluster.local 6379 2
    sentinel down-after-milliseconds mymaster 5000
  # sentinel.toml: |
  #   [http]
  #   listen = "0.0.0.0:8080"
---
apiVersion: v1
kind: Service
metadata:
  name: trio-sentinel
  labels: {app.kubernetes.io/name: trio-sentinel}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: trio-sentinel}
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: trio-sentinel
  labels: {app.kubernetes.io/name: trio-sentinel}
spec:
  # Two of three can still fail over.
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: trio-sentinel}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: trio-sentinel
  labels: {app.kubernetes.io/name: trio-sentinel}
spec:
  serviceName: trio-sentinel
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: trio-sentinel}
  template:
    metadata:
      labels: {app.kubernetes.io/name: trio-sentinel}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      # Spread the sentinels over different nodes.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app.kubernetes.io/name: trio-sentinel}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: sentinel
          image: registry.example.com/trio-sentinel:0.4.0
          args: [/etc/trio-sentinel/sentinel.conf]
          env:
            - {name: TRIO_SENTINEL_STATE_DIR, value: /var/lib/trio-sentinel}
          ports:
            - {name: sentinel, containerPort: 26379}
          readinessProbe:
            tcpSocket: {port: sentinel}
            periodSeconds: 5
          # Allows five minutes for startup under a low CPU limit.
          startupProbe:
            exec: {command: [trio-sentinel, ping]}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 150
          livenessProbe:
            exec: {command: [trio-sentinel, ping]}
            periodSeconds: 30
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/trio-sentinel, readOnly: true}
            - {name: state, mountPath: /var/lib/trio-sentinel}
      volumes:
        - name: configuration
          configMap: {name: trio-sentinel}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Mi}
