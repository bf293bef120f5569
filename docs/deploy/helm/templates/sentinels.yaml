apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "name" . }}-sentinel
  {{- include "metadata" (dict "root" . "component" "sentinel") | nindent 2 }}
spec:
  serviceName: {{ include "name" . }}-sentinel
  replicas: {{ .Values.sentinel.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "labels" (dict "root" . "component" "sentinel") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "labels" (dict "root" . "component" "sentinel") | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/configuration: {{ printf "%s%s" (include "sentinel.conf" .) (include "sentinel.toml" .) | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "pod" (dict "root" . "component" "sentinel") | nindent 6 }}
      serviceAccountName: {{ include "name" . }}-sentinel
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 10
      containers:
        - name: sentinel
          {{- include "image" . | nindent 10 }}
          command: [trio-sentinel, /etc/trio-sentinel/sentinel.conf]
          {{- if .Values.auth.enabled }}
          args:
            - --requirepass
            - $(PASSWORD)
            - --sentinel
            - auth-pass
            - {{ .Values.sentinel.masterSet }}
            - $(PASSWORD)
          {{- end }}
          env:
            - {name: TRIO_SENTINEL_STATE_DIR, value: /var/lib/trio-sentinel}
            {{- if .Values.auth.enabled }}
            {{- include "password" . | nindent 12 }}
            - {name: TRIO_SENTINEL_PASSWORD, value: $(PASSWORD)}
            {{- end }}
          ports:
            - {name: sentinel, containerPort: 26379}
            {{- if .Values.metrics.enabled }}
            - {name: http, containerPort: {{ .Values.metrics.port }}}
            {{- end }}
          readinessProbe:
            tcpSocket: {port: sentinel}
            periodSeconds: 2
          # Five minutes for a start under a low CPU limit.
          startupProbe:
            exec: {command: [trio-sentinel, ping{{ include "tls-options" . }}]}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 150
          livenessProbe:
            exec: {command: [trio-sentinel, ping{{ include "tls-options" . }}]}
            periodSeconds: 30
            timeoutSeconds: 5
          resources: {{- toYaml .Values.sentinel.resources | nindent 12 }}
          {{- include "container-security" . | nindent 10 }}
          volumeMounts:
            - {name: configuration, mountPath: /etc/trio-sentinel, readOnly: true}
            - {name: state, mountPath: /var/lib/trio-sentinel}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - name: configuration
          configMap:
            name: {{ include "name" . }}
            items:
              - {key: sentinel.conf, path: sentinel.conf}
              - {key: sentinel.toml, path: sentinel.toml}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ .Values.tls.existingSecret }}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.sentinel.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.sentinel.persistence.size }}}
