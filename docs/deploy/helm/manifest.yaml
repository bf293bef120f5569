---
# Source: trio-sentinel/templates/protection.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop-server
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: shop
      app.kubernetes.io/component: server
---
# Source: trio-sentinel/templates/protection.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: shop
      app.kubernetes.io/component: sentinel

---
# Source: trio-sentinel/templates/rights.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
automountServiceAccountToken: false
---
# Source: trio-sentinel/templates/configuration.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
data:
  valkey.conf: |
    port 6379
    dir /data
    protected-mode no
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

---
# Source: trio-sentinel/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shop-sentinel
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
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
    resourceNames: [shop-master]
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
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: shop-sentinel
subjects:
  - {kind: ServiceAccount, name: shop-sentinel}

---
# Source: trio-sentinel/templates/services.yaml
# Leads to the master. The sentinels say where that is, so there is no selector.
apiVersion: v1
kind: Service
metadata:
  name: shop-master
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  type: ClusterIP
  ports:
    - {name: redis, port: 6379}
---
# Source: trio-sentinel/templates/services.yaml
# The servers that are ready, for clients that only read. Without an address of its own: kube-proxy updates its rules once
# a second at most, and a server that stops must not use up the turn of the Service above.
apiVersion: v1
kind: Service
metadata:
  name: shop-read
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: server
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
# Source: trio-sentinel/templates/services.yaml
# Gives each server the name that it keeps.
apiVersion: v1
kind: Service
metadata:
  name: shop-server
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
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
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  selector:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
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
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: sentinel
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  serviceName: shop-sentinel
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: shop
      app.kubernetes.io/component: sentinel
  template:
    metadata:
      labels:
        app.kubernetes.io/name: trio-sentinel
        app.kubernetes.io/instance: shop
        app.kubernetes.io/component: sentinel
      annotations:
        checksum/configuration: fd1b849d50a2fb30cb3b9d2c589fe3d09d70519bf18b5419dbf43200ece46d01
    spec:
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: trio-sentinel
                    app.kubernetes.io/instance: shop
                    app.kubernetes.io/component: sentinel
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      serviceAccountName: shop-sentinel
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 10
      containers:
        - name: sentinel
          image: "registry.example.com/trio-sentinel-valkey:0.1.0"
          imagePullPolicy: IfNotPresent
          command: [trio-sentinel, /etc/trio-sentinel/sentinel.conf]
          args:
            - --requirepass
            - $(PASSWORD)
            - --sentinel
            - auth-pass
            - mymaster
            - $(PASSWORD)
          env:
            - {name: TRIO_SENTINEL_STATE_DIR, value: /var/lib/trio-sentinel}
            - name: PASSWORD
              valueFrom:
                secretKeyRef:
                  name: shop
                  key: password
            - {name: TRIO_SENTINEL_PASSWORD, value: $(PASSWORD)}
          ports:
            - {name: sentinel, containerPort: 26379}
          readinessProbe:
            tcpSocket: {port: sentinel}
            periodSeconds: 2
          # Five minutes for a start under a low CPU limit.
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
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/trio-sentinel, readOnly: true}
            - {name: state, mountPath: /var/lib/trio-sentinel}
      volumes:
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
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Mi}

---
# Source: trio-sentinel/templates/servers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop-server
  labels:
    app.kubernetes.io/name: trio-sentinel
    app.kubernetes.io/instance: shop
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: trio-sentinel-0.1.0
spec:
  serviceName: shop-server
  replicas: 3
  podManagementPolicy: Parallel
  minReadySeconds: 35
  selector:
    matchLabels:
      app.kubernetes.io/name: trio-sentinel
      app.kubernetes.io/instance: shop
      app.kubernetes.io/component: server
  template:
    metadata:
      labels:
        app.kubernetes.io/name: trio-sentinel
        app.kubernetes.io/instance: shop
        app.kubernetes.io/component: server
      annotations:
        checksum/configuration: 85e22a16d189650925a6121f580f01de17973d3112699000b727a495c6cc731c
    spec:
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: trio-sentinel
                    app.kubernetes.io/instance: shop
                    app.kubernetes.io/component: server
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      containers:
        - name: server
          image: "registry.example.com/trio-sentinel-valkey:0.1.0"
          imagePullPolicy: IfNotPresent
          # Asks the sentinels what this server is now, starts it so, and hands over before it stops.
          command: [trio-sentinel, serve, mymaster, --sentinels, "shop-sentinel:26379", --]
          args:
            - valkey-server
            - /etc/valkey/valkey.conf
            - --replica-announce-ip
            - $(POD).shop-server.default.svc.cluster.local
            - --requirepass
            - $(PASSWORD)
            - --masterauth
            - $(PASSWORD)
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: PASSWORD
              valueFrom:
                secretKeyRef:
                  name: shop
                  key: password
            - {name: TRIO_SENTINEL_PASSWORD, value: $(PASSWORD)}
          ports:
            - {name: redis, containerPort: 6379}
          # A server that waits for the sentinels is not to be killed for it.
          startupProbe:
            tcpSocket: {port: redis}
            periodSeconds: 1
            failureThreshold: 3600
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 5
          livenessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 10
            failureThreshold: 6
          resources:
            limits: {}
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/valkey, readOnly: true}
            - {name: data, mountPath: /data}
      volumes:
        - name: configuration
          configMap:
            name: shop
            items: [{key: valkey.conf, path: valkey.conf}]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests: {storage: 8Gi}
