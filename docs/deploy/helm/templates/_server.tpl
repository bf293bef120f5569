{{/* The pod template of the servers. It does not depend on their number, so scaling restarts none of them. */}}
{{- define "trio-sentinel.serverPod" -}}
{{- $name := include "trio-sentinel.name" . -}}
{{- $passwords := include "trio-sentinel.passwords" . | fromJson -}}
{{- $hasCertificate := or .Values.tls.enabled .Values.tls.extraPort -}}
metadata:
  {{- include "trio-sentinel.podLabels" (list . "server") | nindent 2 }}
  annotations:
    checksum/configuration: {{ include "trio-sentinel.valkey.conf" . | sha256sum }}
    checksum/passwords: {{ include "trio-sentinel.passwordChecksum" (list . $passwords) }}
    kubectl.kubernetes.io/default-container: server
    {{- with .Values.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- include "trio-sentinel.pod" (list . "server") | nindent 2 }}
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
  initContainers:
    - name: runtime
      {{- include "trio-sentinel.image" .Values.image | nindent 6 }}
      command: [cp, -Rf, /opt/trio-sentinel/bin, /opt/trio-sentinel/lib, /runtime]
      resources: {{- toYaml .Values.initResources | nindent 8 }}
      securityContext: {{- toYaml .Values.securityContext | nindent 8 }}
      volumeMounts:
        - {name: runtime, mountPath: /runtime}
    {{- with .Values.extraInitContainers }}{{ toYaml . | nindent 4 }}{{ end }}
  containers:
    - name: server
      {{- include "trio-sentinel.image" .Values.serverImage | nindent 6 }}
      # Writes the configuration with the passwords to memory, and runs the arguments.
      command:
        - /opt/trio-sentinel/bin/python
        - -Im
        - trio_sentinel.kubernetes.launch
        - --copy
        - /etc/valkey/valkey.conf
        - /run/trio-sentinel/valkey.conf
        - --append=replica-announce-ip $(POD).{{ include "trio-sentinel.domain" . }}
        {{- with $passwords.server }}
        - --append=masteruser default
        - --append=masterauth $PASSWORD
        {{- if .required }}
        - --append=requirepass $PASSWORD
        {{- end }}
        {{- if not (regexMatch `(?im)^\s*(aclfile|user\s+default)\s` $.Values.configuration) }}
        - {{ include "trio-sentinel.defaultUser" (list "PASSWORD" .) | print "--append=" | quote }}
        {{- end }}
        {{- end }}
        {{- range $at, $user := keys $passwords.users | sortAlpha }}
        - {{ printf "--append=user %s on #$USER_%d #$USER_%d_ADDITIONAL? %s" $user $at $at (regexReplaceAll `\s+` (get $.Values.auth.aclUsers $user).permissions " " | trim) | quote }}
        {{- end }}
        - --
      # Starts the server in the role that the sentinels give it, and switches over before it stops.
      args:
        - /opt/trio-sentinel/bin/trio-sentinel
        - serve
        - {{ quote .Values.sentinel.masterSet }}
        - --sentinels={{ $name }}-sentinel:26379
        - --readiness-port=8379
        {{- with include "trio-sentinel.relayPort" . }}
        - --relay-port={{ . }}
        {{- end }}
        {{- if .Values.persistence.enabled }}
        - --salvage-dir=/data/salvage
        - --salvage-max-mb={{ include "trio-sentinel.salvageMb" .Values.persistence.size }}
        {{- end }}
        {{- range include "trio-sentinel.tlsOptions" . | splitList " " | compact }}
        - {{ . }}
        {{- end }}
        - --
        {{- $program := ternary "redis-server" "valkey-server" (contains "redis" (base .Values.serverImage.repository)) }}
        {{- default (list "docker-entrypoint.sh" $program) .Values.serverCommand | toYaml | nindent 8 }}
        - /run/trio-sentinel/valkey.conf
      env:
        - name: POD
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        # From the ConfigMap, so that scaling the sentinels restarts no server.
        - name: TRIO_SENTINEL_SENTINEL_COUNT
          valueFrom: {configMapKeyRef: {name: {{ $name }}, key: sentinels, optional: true}}
        {{- with $passwords.server }}
        {{- include "trio-sentinel.passwordsEnv" (list "PASSWORD" .) | nindent 8 }}
        {{- if .required }}
        - {name: REDISCLI_AUTH, value: $(PASSWORD)}
        {{- end }}
        {{- end }}
        {{- with $passwords.sentinel }}
        {{- include "trio-sentinel.passwordEnv" (list "TRIO_SENTINEL_PASSWORD" .) | nindent 8 }}
        {{- end }}
        {{- range $at, $user := keys $passwords.users | sortAlpha }}
        {{- include "trio-sentinel.passwordsEnv" (list (printf "USER_%d" $at) (get $passwords.users $user)) | nindent 8 }}
        {{- end }}
        {{- with .Values.extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - {name: redis, containerPort: 6379}
        - {name: readiness, containerPort: 8379}
        {{- with include "trio-sentinel.relayPort" . }}
        - {name: relay, containerPort: {{ . }}}
        {{- end }}
      {{- $probes := pick .Values "startupProbe" "livenessProbe" "readinessProbe" | deepCopy }}
      {{- if semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version }}
        {{- /* These versions ignore minReadySeconds when they update a parallel StatefulSet. */}}
        {{- $_ := set $probes.readinessProbe "initialDelaySeconds" (max $probes.readinessProbe.initialDelaySeconds .Values.minReadySeconds) }}
      {{- end }}
      {{- $listens := dict "tcpSocket" (dict "port" "redis") }}
      {{- $inSync := dict "httpGet" (dict "port" "readiness" "path" "/") }}
      {{- $lives := $listens }}
      {{- if include "trio-sentinel.relayPort" . }}
        {{- /* With a relay, serve answers this path without asking the server, which may be busy or loading. */}}
        {{- $lives = dict "httpGet" (dict "port" "readiness" "path" "/metrics") }}
        {{- $_ := set $probes.livenessProbe "failureThreshold" (include "trio-sentinel.livenessFailures" . | int) }}
      {{- end }}
      {{- include "trio-sentinel.probes" (list $probes (dict "startupProbe" $listens "livenessProbe" $lives "readinessProbe" $inSync)) | trim | nindent 6 }}
      resources: {{- toYaml .Values.resources | nindent 8 }}
      securityContext: {{- toYaml .Values.securityContext | nindent 8 }}
      volumeMounts:
        - {name: runtime, mountPath: /opt/trio-sentinel, readOnly: true}
        - {name: configuration, mountPath: /etc/valkey, readOnly: true}
        - {name: run, mountPath: /run/trio-sentinel}
        - {name: data, mountPath: /data}
        {{- if $hasCertificate }}
        - {name: tls, mountPath: /tls, readOnly: true}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
    {{- if .Values.metrics.exporter.enabled }}
    {{- include "trio-sentinel.exporter" . | nindent 4 }}
    {{- end }}
    {{- with .Values.extraContainers }}{{ toYaml . | nindent 4 }}{{ end }}
  volumes:
    - {name: runtime, emptyDir: {}}
    - {name: run, emptyDir: {medium: Memory}}
    - name: configuration
      configMap:
        name: {{ $name }}
        items: [{key: valkey.conf, path: valkey.conf}]
    {{- if $hasCertificate }}
    - name: tls
      secret: {secretName: {{ required "TLS needs a certificate. Set tls.existingSecret to the Secret that has it" .Values.tls.existingSecret | quote }}}
    {{- end }}
    {{- if not .Values.persistence.enabled }}
    - {name: data, emptyDir: {}}
    {{- end }}
    {{- with .Values.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end -}}

{{/*
How many liveness probes serve may miss: at least those of a minute, in case the relay is overloaded. SIGTERM follows,
on which a serve that recovers switches over. Only SIGKILL, after the grace period, takes the server away. By then the
sentinels must have had time for a switchover and its retry, which starts after twice the failover timeout.
*/}}
{{- define "trio-sentinel.livenessFailures" -}}
{{- $probe := .Values.livenessProbe -}}
{{- $period := $probe.periodSeconds | default 10 -}}
{{- $grace := .Values.terminationGracePeriodSeconds -}}
{{- $switchover := divf (add .Values.sentinel.downAfterMilliseconds (mul 3 .Values.sentinel.failoverTimeout)) 1000 -}}
{{- max $probe.failureThreshold (divf 60 $period | ceil) (divf (subf $switchover $grace) $period | ceil | add1) -}}
{{- end -}}

{{/* An eighth of a volume of this size, in MB. */}}
{{- define "trio-sentinel.salvageMb" -}}
{{- max 1 (div (include "trio-sentinel.bytes" .) (mul 8 1024 1024)) -}}
{{- end -}}

{{- define "trio-sentinel.exporter" -}}
{{- $exporter := .Values.metrics.exporter -}}
{{- $tls := .Values.tls -}}
- name: metrics
  {{- include "trio-sentinel.image" $exporter.image | nindent 2 }}
  args: {{ toJson $exporter.args }}
  env:
    - {name: REDIS_ADDR, value: "{{ ternary "rediss" "redis" $tls.enabled }}://localhost:6379"}
    - {name: REDIS_EXPORTER_WEB_LISTEN_ADDRESS, value: ":{{ int $exporter.port }}"}
    {{- with (include "trio-sentinel.passwords" . | fromJson).server }}
    - {name: REDIS_USER, value: default}
    {{- include "trio-sentinel.passwordEnv" (list "REDIS_PASSWORD" .) | nindent 4 }}
    {{- end }}
    {{- if $tls.enabled }}
    # The connection stays inside the pod, and certificates seldom name localhost.
    - {name: REDIS_EXPORTER_SKIP_TLS_VERIFICATION, value: "true"}
    - {name: REDIS_EXPORTER_TLS_CLIENT_CERT_FILE, value: /tls/{{ $tls.certFilename }}}
    - {name: REDIS_EXPORTER_TLS_CLIENT_KEY_FILE, value: /tls/{{ $tls.certKeyFilename }}}
    {{- end }}
    {{- with $exporter.extraEnv }}{{ toYaml . | nindent 4 }}{{ end }}
  ports:
    - {name: metrics, containerPort: {{ int $exporter.port }}}
  resources: {{- toYaml $exporter.resources | nindent 4 }}
  securityContext: {{- toYaml .Values.securityContext | nindent 4 }}
  {{- if $tls.enabled }}
  volumeMounts:
    - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
{{- end -}}
