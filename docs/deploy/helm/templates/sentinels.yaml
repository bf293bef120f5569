{{- include "trio-sentinel.defaults" . }}
{{- $name := include "trio-sentinel.name" . }}
{{- $passwords := include "trio-sentinel.passwords" . | fromJson }}
{{- $sentinel := .Values.sentinel -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-sentinel
  {{- include "trio-sentinel.labels" (list . "sentinel") | nindent 2 }}
spec:
  serviceName: {{ $name }}-sentinel
  replicas: {{ ternary 0 $sentinel.replicas .Values.stopped }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "trio-sentinel.selector" (list . "sentinel") | nindent 6 }}
  template:
    metadata:
      {{- include "trio-sentinel.podLabels" (list . "sentinel") | nindent 6 }}
      annotations:
        checksum/configuration: {{ print (include "trio-sentinel.sentinel.conf" .) (include "trio-sentinel.sentinel.toml" .) .Values.tls.extraPort | sha256sum }}
        checksum/passwords: {{ include "trio-sentinel.passwordChecksum" (list . $passwords.server $passwords.sentinel) }}
        kubectl.kubernetes.io/default-container: sentinel
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "trio-sentinel.pod" (list . "sentinel") | nindent 6 }}
      serviceAccountName: {{ $name }}-sentinel
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 10
      {{- with $sentinel.extraInitContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: sentinel
          {{- include "trio-sentinel.image" .Values.image | nindent 10 }}
          # Writes the configuration with the passwords to memory, and runs the arguments.
          command:
            - /opt/trio-sentinel/bin/python
            - -Im
            - trio_sentinel.kubernetes.launch
            - --copy
            - /etc/trio-sentinel/sentinel.conf
            - /run/trio-sentinel/sentinel.conf
            {{- if $passwords.server }}
            - --append=sentinel auth-user {{ $sentinel.masterSet }} default
            - --append=sentinel auth-pass {{ $sentinel.masterSet }} $PASSWORD
            {{- end }}
            {{- with $passwords.sentinel }}
            - --append=sentinel sentinel-user default
            - --append=sentinel sentinel-pass $TRIO_SENTINEL_PASSWORD
            - {{ include "trio-sentinel.defaultUser" (list "TRIO_SENTINEL_PASSWORD" .) | print "--append=" | quote }}
            {{- end }}
            - --
          args: [trio-sentinel, /run/trio-sentinel/sentinel.conf, --extras, /etc/trio-sentinel/sentinel.toml]
          env:
            - {name: TRIO_SENTINEL_STATE_DIR, value: /var/lib/trio-sentinel}
            {{- with include "trio-sentinel.moreExtras" . }}
            - {name: TRIO_SENTINEL_MORE_EXTRAS, value: {{ quote . }}}
            {{- end }}
            {{- with $passwords.server }}
            {{- include "trio-sentinel.passwordEnv" (list "PASSWORD" .) | nindent 12 }}
            {{- end }}
            {{- with $passwords.sentinel }}
            {{- include "trio-sentinel.passwordsEnv" (list "TRIO_SENTINEL_PASSWORD" .) | nindent 12 }}
            {{- end }}
            {{- with $sentinel.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: sentinel, containerPort: 26379}
            {{- with include "trio-sentinel.discoveryPort" . }}
            - {name: discovery, containerPort: {{ . }}}
            {{- end }}
            - {name: http, containerPort: {{ .Values.metrics.port }}}
          {{- /* /health fails if the master refuses the password, so an update stops at the first such sentinel. */}}
          {{- $listens := dict "tcpSocket" (dict "port" "sentinel") }}
          {{- $handlers := dict "startupProbe" $listens "livenessProbe" $listens "readinessProbe" $listens }}
          {{- if not (regexMatch `(?m)^\s*(\[http\]|tls\s*=)` $sentinel.extras) }}
            {{- $_ := set $handlers "startupProbe" (dict "httpGet" (dict "port" "http" "path" "/health")) }}
            {{- $_ := set $handlers "livenessProbe" (dict "httpGet" (dict "port" "http" "path" "/liveness")) }}
          {{- end }}
          {{- include "trio-sentinel.probes" (list $sentinel $handlers) | trim | nindent 10 }}
          resources: {{- toYaml $sentinel.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: configuration, mountPath: /etc/trio-sentinel, readOnly: true}
            - {name: run, mountPath: /run/trio-sentinel}
            - {name: state, mountPath: /var/lib/trio-sentinel}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with $sentinel.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with $sentinel.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        - name: configuration
          configMap:
            name: {{ $name }}
            items:
              - {key: sentinel.conf, path: sentinel.conf}
              - {key: sentinel.toml, path: sentinel.toml}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ quote .Values.tls.existingSecret }}}
        {{- end }}
        {{- with $sentinel.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec: {{- include "trio-sentinel.claim" $sentinel.persistence | nindent 8 }}
