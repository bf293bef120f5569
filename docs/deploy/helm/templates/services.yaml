{{- include "trio-sentinel.defaults" . }}
{{- $name := include "trio-sentinel.name" . }}
{{- $service := .Values.service }}
{{- $tlsPort := int .Values.tls.extraPort }}
{{- $annotations := deepCopy $service.annotations }}
{{- if $tlsPort }}
  {{- $_ := set $annotations "trio-sentinel/target-port.tls" (ternary 6379 $tlsPort .Values.tls.enabled | toString) }}
{{- end }}
{{- $relayPort := include "trio-sentinel.relayPort" . }}
{{- with include "trio-sentinel.usedRelayPort" . }}
  {{- $_ := set $annotations "trio-sentinel/relay-port" . }}
{{- end -}}
# Points to the master. It has no selector, because the sentinels write its EndpointSlice.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-master
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- range $field := list "clusterIP" "loadBalancerClass" "loadBalancerSourceRanges" }}
  {{- with get $service $field }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- include "trio-sentinel.ipFamilies" . }}
  ports:
    - {name: redis, port: {{ $service.port }}{{ with $service.nodePort }}, nodePort: {{ . }}{{ end }}}
    {{- with $tlsPort }}
    - {name: tls, port: {{ . }}}
    {{- end }}
---
# The servers that are ready, for read-only clients. It is headless because kube-proxy updates its rules at most once a
# second: a stopping server would otherwise delay the update of the master's Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-read
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
spec:
  clusterIP: None
  {{- include "trio-sentinel.ipFamilies" . }}
  selector: {{- include "trio-sentinel.selector" (list . "server") | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
{{- if .Values.replicaService.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-replicas
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
  annotations: {{- toYaml .Values.replicaService.annotations | nindent 4 }}
spec:
  type: {{ .Values.replicaService.type }}
  {{- include "trio-sentinel.ipFamilies" . }}
  selector: {{- include "trio-sentinel.selector" (list . "server") | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
{{- end }}
---
# Gives each server a stable DNS name, even while it is not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-server
  {{- include "trio-sentinel.labels" (list . "server") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  {{- include "trio-sentinel.ipFamilies" . }}
  selector: {{- include "trio-sentinel.selector" (list . "server") | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    {{- if and $relayPort .Values.metrics.enabled }}
    - {name: relay-metrics, port: 8379, targetPort: readiness}
    {{- end }}
    {{- if .Values.metrics.exporter.enabled }}
    - {name: metrics, port: {{ .Values.metrics.exporter.port }}, targetPort: metrics}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-sentinel
  {{- include "trio-sentinel.labels" (list . "sentinel") | nindent 2 }}
spec:
  {{- include "trio-sentinel.ipFamilies" . }}
  selector: {{- include "trio-sentinel.selector" (list . "sentinel") | nindent 4 }}
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- /* The target is a name, so that during a rollout only the pods that have the port get its clients. */}}
    {{- with include "trio-sentinel.discoveryPort" . }}
    - {name: discovery, port: {{ . }}, targetPort: discovery}
    {{- end }}
    {{- if .Values.metrics.enabled }}
    - {name: http, port: {{ .Values.metrics.port }}, targetPort: http}
    {{- end }}
