---
# Source: trio-sentinel/templates/protection.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop-server
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: "shop"
      app.kubernetes.io/component: server
---
# Source: trio-sentinel/templates/protection.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: "shop"
      app.kubernetes.io/component: sentinel

---
# Source: trio-sentinel/templates/rights.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
automountServiceAccountToken: false
---
# Source: trio-sentinel/templates/configuration.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
data:
  sentinels: "3"
  valkey.conf: |
    port 6379
    dir /data
    protected-mode no
    appendonly yes
    repl-backlog-size 64mb
    client-output-buffer-limit replica 1024mb 0 0
    repl-diskless-sync-delay 1
    save 3600 1
    shutdown-on-sigterm nosave
  sentinel.conf: |
    port 26379
    sentinel resolve-hostnames yes
    sentinel announce-hostnames yes
    sentinel monitor mymaster shop-server-0.shop-server.default.svc.cluster.local 6379 2
    sentinel down-after-milliseconds mymaster 5000
    sentinel failover-timeout mymaster 60000
    sentinel parallel-syncs mymaster 1
  sentinel.toml: |
    [kubernetes]
    services = {"mymaster" = "shop-master"}

    [detect]
    crash_after = 0.25

    [expected]
    sentinels = 3
    servers = 3

    [durable]
    "mymaster" = 1

    [salvage]
    dir = "/var/lib/trio-sentinel/salvage"
    max_mb = 32

    [http]
    listen = "[::]:8080"

---
# Source: trio-sentinel/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
rules:
  - apiGroups: [""]
    resources: [services]
    resourceNames: [shop-master]
    verbs: [get]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    resourceNames: [shop-master, shop-master-dual-stack]
    verbs: [get, update, delete]
  - apiGroups: [""]
    resources: [pods]
    resourceNames:
      - shop-server-0
      - shop-server-1
      - shop-server-2
    verbs: [get]
---
# Source: trio-sentinel/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: shop-sentinel
subjects:
  - {kind: ServiceAccount, name: shop-sentinel}

---
# Source: trio-sentinel/templates/services.yaml
# Points to the master. It has no selector, because the sentinels write its EndpointSlice.
apiVersion: v1
kind: Service
metadata:
  name: shop-master
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
spec:
  type: ClusterIP
  ports:
    - {name: redis, port: 6379}
---
# Source: trio-sentinel/templates/services.yaml
# The servers that are ready, for read-only clients. It is headless because kube-proxy updates its rules at most once a
# second: a stopping server would otherwise delay the update of the master's Service.
apiVersion: v1
kind: Service
metadata:
  name: shop-read
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: "shop"
    app.kubernetes.io/component: server
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
# Source: trio-sentinel/templates/services.yaml
# Gives each server a stable DNS name, even while it is not ready.
apiVersion: v1
kind: Service
metadata:
  name: shop-server
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: "shop"
    app.kubernetes.io/component: server
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
# Source: trio-sentinel/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
spec:
  selector:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: "shop"
    app.kubernetes.io/component: sentinel
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}

---
# Source: trio-sentinel/templates/sentinels.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
spec:
  serviceName: shop-sentinel
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: "shop"
      app.kubernetes.io/component: sentinel
  template:
    metadata:
      labels:
        app.kubernetes.io/component: sentinel
        app.kubernetes.io/instance: shop
        app.kubernetes.io/name: trio-sentinel
      annotations:
        checksum/configuration: 30dd18be9ca5df96f737833dfcd9f358efcb28072ade3d678a35fe56eedb5ec4
        checksum/passwords: 6d8da964b9d3e854a082db78be7e97281299a196079ed377d4e19c5efb530556
        kubectl.kubernetes.io/default-container: sentinel
    spec:
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: sentinel
                    app.kubernetes.io/instance: shop
                    app.kubernetes.io/name: trio-sentinel
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: sentinel
              app.kubernetes.io/instance: shop
              app.kubernetes.io/name: trio-sentinel
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      serviceAccountName: shop-sentinel
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 10
      containers:
        - name: sentinel
          image: "registry.example.com/trio-sentinel-runtime:0.4.0"
          imagePullPolicy: IfNotPresent
          # Writes the configuration with the passwords to memory, and runs the arguments.
          command:
            - /opt/trio-sentinel/bin/python
            - -Im
            - trio_sentinel.kubernetes.launch
            - --copy
            - /etc/trio-sentinel/sentinel.conf
            - /run/trio-sentinel/sentinel.conf
            - --append=sentinel auth-user mymaster default
            - --append=sentinel auth-pass mymaster $PASSWORD
            - --append=sentinel sentinel-user default
            - --append=sentinel sentinel-pass $TRIO_SENTINEL_PASSWORD
            - "--append=user default on #$TRIO_SENTINEL_PASSWORD #$TRIO_SENTINEL_PASSWORD_ADDITIONAL? ~* &* +@all"
            - --
          args: [trio-sentinel, /run/trio-sentinel/sentinel.conf, --extras, /etc/trio-sentinel/sentinel.toml]
          env:
            - {name: TRIO_SENTINEL_STATE_DIR, value: /var/lib/trio-sentinel}
            - name: PASSWORD
              valueFrom:
                secretKeyRef: {name: "shop", key: "password"}
            - name: TRIO_SENTINEL_PASSWORD
              valueFrom:
                secretKeyRef: {name: "shop", key: "password"}
            - name: TRIO_SENTINEL_PASSWORD_ADDITIONAL
              valueFrom:
                secretKeyRef: {name: "shop", key: "additional-password", optional: true}
          ports:
            - {name: sentinel, containerPort: 26379}
            - {name: http, containerPort: 8080}
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /liveness
              port: http
            initialDelaySeconds: 0
            periodSeconds: 10
            timeoutSeconds: 10
          readinessProbe:
            failureThreshold: 3
            initialDelaySeconds: 0
            periodSeconds: 2
            tcpSocket:
              port: sentinel
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 150
            httpGet:
              path: /health
              port: http
            initialDelaySeconds: 0
            periodSeconds: 2
            timeoutSeconds: 10
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: configuration, mountPath: /etc/trio-sentinel, readOnly: true}
            - {name: run, mountPath: /run/trio-sentinel}
            - {name: state, mountPath: /var/lib/trio-sentinel}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        - name: configuration
          configMap:
            name: shop
            items:
              - {key: sentinel.conf, path: sentinel.conf}
              - {key: sentinel.toml, path: sentinel.toml}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests: {storage: "100Mi"}

---
# Source: trio-sentinel/templates/servers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop-server
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: trio-sentinel-0.4.0
  # The next upgrade compares its values with these.
  annotations:
    trio-sentinel/replicas: "3"
    trio-sentinel/pod-checksum: 393d77183ebbdbdbdbb0f5c1f662511685d8cd4c44e3b26f22243460377c87ad
spec:
  serviceName: shop-server
  replicas: 3
  podManagementPolicy: Parallel
  minReadySeconds: 35
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: "shop"
      app.kubernetes.io/component: server
  template:
    metadata:
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/instance: shop
        app.kubernetes.io/name: trio-sentinel
      annotations:
        checksum/configuration: c618458c13c04ba0175b5030d5e7dba535e6087f04cc7f337c5e1c839d43c4f5
        checksum/passwords: c113db86db3308f75f0b91da49b4ae3331249b59fe78b0c9f08f9bab4ac1498f
        kubectl.kubernetes.io/default-container: server
    spec:
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: server
                    app.kubernetes.io/instance: shop
                    app.kubernetes.io/name: trio-sentinel
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: server
              app.kubernetes.io/instance: shop
              app.kubernetes.io/name: trio-sentinel
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 600
      initContainers:
        - name: runtime
          image: "registry.example.com/trio-sentinel-runtime:0.4.0"
          imagePullPolicy: IfNotPresent
          command: [cp, -Rf, /opt/trio-sentinel/bin, /opt/trio-sentinel/lib, /runtime]
          resources:
            requests:
              cpu: 50m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: runtime, mountPath: /runtime}
      containers:
        - name: server
          image: "docker.io/valkey/valkey:9.1"
          imagePullPolicy: IfNotPresent
          # Writes the configuration with the passwords to memory, and runs the arguments.
          command:
            - /opt/trio-sentinel/bin/python
            - -Im
            - trio_sentinel.kubernetes.launch
            - --copy
            - /etc/valkey/valkey.conf
            - /run/trio-sentinel/valkey.conf
            - --append=replica-announce-ip $(POD).shop-server.default.svc.cluster.local
            - --append=masteruser default
            - --append=masterauth $PASSWORD
            - --append=requirepass $PASSWORD
            - "--append=user default on #$PASSWORD #$PASSWORD_ADDITIONAL? ~* &* +@all"
            - --
          # Starts the server in the role that the sentinels give it, and switches over before it stops.
          args:
            - /opt/trio-sentinel/bin/trio-sentinel
            - serve
            - "mymaster"
            - --sentinels=shop-sentinel:26379
            - --readiness-port=8379
            - --salvage-dir=/data/salvage
            - --salvage-max-mb=1024
            - --
            - docker-entrypoint.sh
            - valkey-server
            - /run/trio-sentinel/valkey.conf
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # From the ConfigMap, so that scaling the sentinels restarts no server.
            - name: TRIO_SENTINEL_SENTINEL_COUNT
              valueFrom: {configMapKeyRef: {name: shop, key: sentinels, optional: true}}
            - name: PASSWORD
              valueFrom:
                secretKeyRef: {name: "shop", key: "password"}
            - name: PASSWORD_ADDITIONAL
              valueFrom:
                secretKeyRef: {name: "shop", key: "additional-password", optional: true}
            - {name: REDISCLI_AUTH, value: $(PASSWORD)}
            - name: TRIO_SENTINEL_PASSWORD
              valueFrom:
                secretKeyRef: {name: "shop", key: "password"}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: readiness, containerPort: 8379}
          livenessProbe:
            failureThreshold: 6
            initialDelaySeconds: 0
            periodSeconds: 10
            tcpSocket:
              port: redis
            timeoutSeconds: 5
          readinessProbe:
            failureThreshold: 3
            httpGet:
              path: /
              port: readiness
            initialDelaySeconds: 0
            periodSeconds: 2
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 86400
            initialDelaySeconds: 0
            periodSeconds: 1
            tcpSocket:
              port: redis
            timeoutSeconds: 5
          resources:
            limits: {}
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: runtime, mountPath: /opt/trio-sentinel, readOnly: true}
            - {name: configuration, mountPath: /etc/valkey, readOnly: true}
            - {name: run, mountPath: /run/trio-sentinel}
            - {name: data, mountPath: /data}
      volumes:
        - {name: runtime, emptyDir: {}}
        - {name: run, emptyDir: {medium: Memory}}
        - name: configuration
          configMap:
            name: shop
            items: [{key: valkey.conf, path: valkey.conf}]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests: {storage: "8Gi"}
