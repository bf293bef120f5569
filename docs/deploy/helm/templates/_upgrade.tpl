{{/*
Compares the values with the release that is running. During a rollout old and new pods run side by side, so they must
be able to connect and log in to each other. "helm template" and "helm rollback" see no cluster, and check nothing.
*/}}
{{- define "trio-sentinel.checkUpgrade" -}}
{{- $name := include "trio-sentinel.name" . -}}
{{- $namespace := .Release.Namespace -}}
{{- $live := dict "root" . "files" (lookup "v1" "ConfigMap" $namespace $name).data -}}
{{- $running := false -}}
{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items -}}
  {{- $labels := .spec.selector.matchLabels | default dict -}}
  {{- if and (eq (get $labels "app.kubernetes.io/name") "trio-sentinel") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) -}}
    {{- $component := get $labels "app.kubernetes.io/component" -}}
    {{- if ne .metadata.name (print $name "-" $component) -}}
      {{- fail (printf "\n\nChanging fullnameOverride would replace %s and its volumes\nwith empty ones. Migrate to a new release instead (moving.md)." .metadata.name) -}}
    {{- end -}}
    {{- $_ := set $live $component . -}}
    {{- $running = or $running .spec.replicas .status.replicas -}}
    {{- if or (ne (int .status.observedGeneration) (int .metadata.generation)) (ne (int .status.updatedReplicas) (int .status.replicas)) -}}
      {{- $_ := set $live "isRolling" true -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $_ := set $live "isRunning" $running -}}

{{- with $live.server }}{{ include "trio-sentinel.checkVolume" (list $ . "persistence" $.Values.persistence) }}{{ end -}}
{{- with $live.sentinel }}{{ include "trio-sentinel.checkVolume" (list $ . "sentinel.persistence" (merge (dict "enabled" true) $.Values.sentinel.persistence)) }}{{ end -}}
{{- if and $live.server $live.sentinel $live.files -}}
  {{- include "trio-sentinel.checkImage" $live -}}
  {{- /* Before checkScale, which prints a command for the running pods from the new values. */ -}}
  {{- if $running }}{{ include "trio-sentinel.checkConnections" $live }}{{ end -}}
  {{- include "trio-sentinel.checkScale" $live -}}
  {{- include "trio-sentinel.checkWait" $live -}}
  {{- if $running -}}
    {{- include "trio-sentinel.checkFence" $live -}}
    {{- include "trio-sentinel.checkPassword" (list $live "server" "PASSWORD") -}}
    {{- include "trio-sentinel.checkPassword" (list $live "sentinel" "TRIO_SENTINEL_PASSWORD") -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes (list ROOT REASON STEP...). A step that starts with "--set" is an upgrade. */}}
{{- define "trio-sentinel.refuse" -}}
{{- $text := printf "\n\n%s\n" (index . 1 | wrap 78) -}}
{{- range $at, $step := slice . 2 -}}
  {{- $step = hasPrefix "--set" $step | ternary (print "helm upgrade ... " $step) $step -}}
  {{- $text = printf "%s\n  %d. %s" $text (add1 $at) (ternary $step (wrapWith 74 "\n     " $step) (hasPrefix "kubectl" $step)) -}}
{{- end -}}
{{- if gt (len .) 3 -}}
  {{- $text = printf "%s\n\nLet each rollout finish before the next step. Nothing has been changed." $text -}}
{{- end -}}
{{- fail $text -}}
{{- end -}}

{{- define "trio-sentinel.checkImage" -}}
{{- $image := .root.Values.image -}}
{{- $old := (first .server.spec.template.spec.containers).image -}}
{{- if and (not .server.spec.template.spec.initContainers) (eq $old (print $image.repository ":" $image.tag)) (ne $image.pullPolicy "Always") -}}
  {{- include "trio-sentinel.refuse" (list .root (printf "The image %s was built for chart 0.1.0 and lacks the runtime that this chart needs." $old)
    "Build and push the new image, as in README.md."
    (printf "--set image.repository=REGISTRY/trio-sentinel-runtime,image.tag=%s --set-string serverImage.tag=VERSION, with the server version that you run now, so that you can still roll back." .root.Chart.AppVersion)) -}}
{{- end -}}
{{- end -}}

{{/* Takes (list ROOT STATEFULSET KEY VALUES). The API server would refuse these too, but halfway through the upgrade. */}}
{{- define "trio-sentinel.checkVolume" -}}
{{- $set := index . 1 -}}
{{- $key := index . 2 -}}
{{- $wanted := last . -}}
{{- $claim := dig "spec" dict ($set.spec.volumeClaimTemplates | default (list dict) | first) -}}
{{- if ne (not $claim) (not $wanted.enabled) -}}
  {{- include "trio-sentinel.refuse" (list (first .) "persistence.enabled cannot be changed in place. Install a new release and migrate the data to it (moving.md).") -}}
{{- else if $claim -}}
  {{- $new := include "trio-sentinel.claim" $wanted | fromYaml -}}
  {{- /* The API server normalises quantities: 1024Mi comes back as 1Gi. */ -}}
  {{- $isResized := ne (include "trio-sentinel.bytes" $claim.resources.requests.storage) (include "trio-sentinel.bytes" $wanted.size) -}}
  {{- if or $isResized (ne (toJson $claim.storageClassName) (toJson $new.storageClassName)) (ne (toJson $claim.accessModes) (toJson $new.accessModes)) -}}
    {{- include "trio-sentinel.refuse" (list (first .) (printf "Kubernetes cannot change the volumes of a StatefulSet (%s). These steps keep the pods running; a new storage class or access mode applies only to new volumes:" $key)
      "To grow the volumes, raise spec.resources.requests.storage in each PersistentVolumeClaim."
      (printf "kubectl delete statefulset %s --cascade=orphan --namespace %s" $set.metadata.name $set.metadata.namespace)
      "Repeat this upgrade, with no other change.") -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The master may be among the servers that are removed. Then one that stays must be able to take over. */}}
{{- define "trio-sentinel.checkScale" -}}
{{- $root := .root -}}
{{- $notes := .server.metadata.annotations | default dict -}}
{{- $after := int $root.Values.replicas -}}
{{- $before := get $notes "trio-sentinel/replicas" | default .server.spec.replicas | int -}}
{{- if lt $after $before -}}
  {{- if or $root.Values.stopped (not .isRunning) -}}
    {{- include "trio-sentinel.refuse" (list $root "Servers cannot be removed while the release is stopped, because one of them may have the newest data. Lower replicas while it is running.") -}}
  {{- end -}}
  {{- $ready := list -}}
  {{- range until $after -}}
    {{- $name := printf "%s-%d" $.server.metadata.name . -}}
    {{- $pod := lookup "v1" "Pod" $root.Release.Namespace $name -}}
    {{- range dig "status" "conditions" list $pod -}}
      {{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $ready = append $ready $name }}{{ end -}}
    {{- end -}}
  {{- end -}}
  {{- if lt (len $ready) (min $after 2 | int) -}}
    {{- include "trio-sentinel.refuse" (list $root "Too few of the servers that would remain are in sync. Wait until their pods are ready, then repeat this upgrade.") -}}
  {{- end -}}
  {{- $fence := include "trio-sentinel.confirmations" (get .files "sentinel.toml") | int -}}
  {{- if le $after $fence -}}
    {{- include "trio-sentinel.refuse" (list $root (printf "In durable mode the master refuses writes with fewer than %d servers. Turn it off first:" (add1 $fence))
      "--set setup=available" (printf "--set replicas=%d" $after)) -}}
  {{- end -}}
  {{- /* The switchover can fail, because scaling restarts the sentinels. The failover after it waits forever if the
  master and W replicas are gone: they may be the only ones with a confirmed write. */ -}}
  {{- $w := include "trio-sentinel.sentinel.toml" $root | include "trio-sentinel.confirmations" | int -}}
  {{- $w = min $w (default $w $fence) -}}
  {{- $service := print (include "trio-sentinel.name" $root) "-master" -}}
  {{- $slice := lookup "discovery.k8s.io/v1" "EndpointSlice" $root.Release.Namespace $service -}}
  {{- $master := $slice.endpoints | default (list dict) | first | dig "targetRef" "name" "" -}}
  {{- if and $w (gt (sub $before (len $ready)) $w) (not (has $master $ready)) -}}
    {{- include "trio-sentinel.refuse" (list $root (printf "The master may be among the servers to remove. If its switchover failed, durable mode would refuse to fail over with only %d of %d servers. Move the master first:" (len $ready) $before)
      (printf "kubectl exec %s-0 --namespace %s -- trio-sentinel switchover %s --to %s.%s:6379 %s" .sentinel.metadata.name $root.Release.Namespace $root.Values.sentinel.masterSet (first $ready) (include "trio-sentinel.domain" $root) (include "trio-sentinel.tlsOptions" $root) | trim)
      "Repeat this upgrade.") -}}
  {{- end -}}
  {{- if and (eq $after 1) (or .isRolling (ne (get $notes "trio-sentinel/pod-checksum") (include "trio-sentinel.serverPod" $root | sha256sum))) -}}
    {{- include "trio-sentinel.refuse" (list $root "The remaining server would restart while the others stop, so it could not take over from the master."
      "Upgrade with all other changes, if there are any." "--set replicas=1") -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The number of replicas without which the master refuses writes, according to this sentinel.toml. */}}
{{- define "trio-sentinel.confirmations" -}}
{{- regexFind `\[durable\]\s+\S+\s*=\s*\d+` . | regexFind `\d+$` | int -}}
{{- end -}}

{{/* A write that fewer than W replicas have confirmed is not protected, so W must not rise by default. */}}
{{- define "trio-sentinel.checkWait" -}}
{{- $before := include "trio-sentinel.confirmations" (get .files "sentinel.toml") | int -}}
{{- $after := include "trio-sentinel.sentinel.toml" .root | include "trio-sentinel.confirmations" | int -}}
{{- if and $before (gt $after $before) (not .root.Values.durability.confirmations) (eq .root.Values.setup "durable") -}}
  {{- include "trio-sentinel.refuse" (list .root (printf "With five servers or more, setup=durable needs %d confirmations for a write, so WAIT %d would no longer protect it. Only the first step is required:" $after $before)
    (printf "Repeat this upgrade with durability.confirmations=%d." $before) (printf "Make the clients send WAIT %d." $after)
    (printf "--set durability.confirmations=%d" $after)) -}}
{{- end -}}
{{- end -}}

{{- define "trio-sentinel.checkFence" -}}
{{- $before := include "trio-sentinel.confirmations" (get .files "sentinel.toml") | int -}}
{{- $after := include "trio-sentinel.sentinel.toml" .root | include "trio-sentinel.confirmations" | int -}}
{{- if and (gt $after $before) (le (int .server.status.readyReplicas) $after) -}}
  {{- include "trio-sentinel.refuse" (list .root (printf "Durable mode would refuse writes until %d servers are in sync, and only %d are now. Add the servers first:" (add1 $after) (int .server.status.readyReplicas))
    (printf "Repeat this upgrade with %s." (ternary "setup=available,durability.enabled=false" (print "durability.confirmations=" $before) (eq $before 0)))
    (printf "--set setup=durable,durability.enabled=true,durability.confirmations=%d" $after)) -}}
{{- end -}}
{{- end -}}

{{- define "trio-sentinel.checkConnections" -}}
{{- $root := .root -}}
{{- $tls := $root.Values.tls -}}
{{- $stop := list "--set stopped=true" "Wait until all pods are gone. No write is lost." -}}
{{- $hadTls := hasPrefix "port 0\n" (get .files "sentinel.conf") -}}
{{- if and $tls.enabled (not $hadTls) -}}
  {{- include "trio-sentinel.refuse" (concat (list $root "Pods with and without TLS cannot connect to each other, so TLS cannot be enabled in a rolling update. Enable it in steps:"
    "--set tls.extraPort=6380,tls.existingSecret=SECRET" "Move the clients to that port of the master's Service, with TLS.") $stop (list "--set stopped=false,tls.enabled=true")) -}}
{{- else if and $hadTls (not $tls.enabled) -}}
  {{- include "trio-sentinel.refuse" (concat (list $root "Pods with and without TLS cannot connect to each other, so TLS cannot be disabled in a rolling update.") $stop (list "--set stopped=false,tls.enabled=false")) -}}
{{- else if $hadTls -}}
  {{- $authorities := list -}}
  {{- $oldFile := regexFind `tls-ca-cert-file \S+` (get .files "sentinel.conf") | base -}}
  {{- range .sentinel.spec.template.spec.volumes -}}
    {{- if eq .name "tls" -}}
      {{- range list (list .secret.secretName $oldFile) (list $tls.existingSecret $tls.certCAFilename) -}}
        {{- $authorities = append $authorities (lookup "v1" "Secret" $root.Release.Namespace (first .) | dig "data" (last .) "" | b64dec | nospace) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- if not (or (contains (first $authorities) (last $authorities)) (contains (last $authorities) (first $authorities))) -}}
    {{- include "trio-sentinel.refuse" (list $root "The new TLS Secret has a different certificate authority, so old and new pods would reject each other. Upgrade to each of these Secrets in turn:"
      "The old certificate, with both authorities in the CA file." "The new certificate, with both authorities." "The new certificate, with only the new authority.") -}}
  {{- end -}}
{{- end -}}

{{- if not (contains (print (include "trio-sentinel.monitor" $root) " ") (get .files "sentinel.conf")) -}}
  {{- include "trio-sentinel.refuse" (concat (list $root "With a new sentinel.masterSet or clusterDomain, the sentinels start over and take the first server for the master."
    (printf "Make %s-0 the master with trio-sentinel switchover." .server.metadata.name)) $stop (list "Repeat this upgrade with stopped=false.")) -}}
{{- end -}}

{{- /* Directives that decide where the data is, and how pods connect and log in. */ -}}
{{- $critical := `(?im)^[ \t]*(port|tls-port|tls-replication|bind|dir|dbfilename|appenddirname|appendfilename|cluster-enabled|(replica|slave)of|(replica|slave)-announce-port|requirepass|(master|primary)(auth|user)|aclfile|user[ \t]+default|rename-command|sentinel[ \t]+(auth|sentinel)-(pass|user))[ \t].*$` -}}
{{- range $file, $key := dict "valkey.conf" "configuration" "sentinel.conf" "sentinel.configuration" -}}
  {{- $old := regexFindAll $critical (get $.files $file) -1 -}}
  {{- $new := regexFindAll $critical (include (print "trio-sentinel." $file) $root) -1 -}}
  {{- range concat $old $new -}}
    {{- $isExtraPort := and (not $hadTls) (hasPrefix "tls-port " .) -}}
    {{- if not (or $isExtraPort (and (has . $old) (has . $new))) -}}
      {{- include "trio-sentinel.refuse" (concat (list $root (printf "The directive %s in the value %s cannot be changed in a rolling update: pods could lose their data or their connections to each other." (regexFind `\S+` .) $key)) $stop (list "Repeat this upgrade with stopped=false. If the names of data files change, rename them on the volumes first.")) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes (list LIVE COMPONENT VARIABLE). Old and new pods must each accept the password that the others send. */}}
{{- define "trio-sentinel.checkPassword" -}}
{{- $live := first . -}}
{{- $root := $live.root -}}
{{- $component := index . 1 -}}
{{- $namespace := $root.Release.Namespace -}}

{{- $container := first (get $live $component).spec.template.spec.containers -}}
{{- $env := dict -}}
{{- range $container.env -}}
  {{- with dig "valueFrom" "secretKeyRef" dict . -}}
    {{- $_ := set $env "" (lookup "v1" "Secret" $namespace .name | dig "data" .key "" | b64dec) -}}
  {{- end -}}
  {{- $_ := set $env .name (eq (toString .value) "$(PASSWORD)" | ternary (get $env "PASSWORD") (get $env "")) -}}
  {{- $_ := unset $env "" -}}
{{- end -}}
{{- $old := dict "sends" (get $env (last .)) "additional" (get $env (print (last .) "_ADDITIONAL")) -}}
{{- $_ := set $old "required" (and (hasKey $env (last .)) (not (contains "user default on nopass" (join " " $container.command)))) -}}

{{- $new := dict "sends" "" "additional" "" "required" false -}}
{{- with get (include "trio-sentinel.passwords" $root | fromJson) $component -}}
  {{- $stored := lookup "v1" "Secret" $namespace .secret | dig "data" dict -}}
  {{- $sends := .inline | default (get $stored .key | b64dec) | default (ternary "to be generated" "" (eq .generated true)) -}}
  {{- if not $sends -}}
    {{- include "trio-sentinel.refuse" (list $root (printf "The Secret %s does not exist or has no key %s, so new pods could not start. Create it first." .secret .key)) -}}
  {{- end -}}
  {{- $isOwn := hasKey . "inline" -}}
  {{- $new = dict "sends" $sends "required" .required "additional" (.additionalInline | default (ternary "" (get $stored .additionalKey | b64dec) $isOwn)) -}}
{{- end -}}

{{- $values := ternary "auth" "sentinel" (eq $component "server") -}}
{{- $required := ternary "auth.required" "sentinel.authRequired" (eq $component "server") -}}
{{- range list (list $old $new) (list $new $old) -}}
  {{- $client := first . -}}
  {{- $host := last . -}}
  {{- if and $host.required $host.sends (not (has $client.sends (compact (list $host.sends $host.additional)))) -}}
    {{- if not $old.sends -}}
      {{- include "trio-sentinel.refuse" (list $root (printf "The running pods have no password, so the new %ss would lock them out. Enable authentication in steps:" $component)
        (printf "Repeat this upgrade with %s=false." $required) "Make the clients log in with the user name \"default\" and the password." (printf "--set %s=true" $required)) -}}
    {{- else if not $new.sends -}}
      {{- include "trio-sentinel.refuse" (list $root (printf "The running %ss require a password, which new pods would not send. Disable authentication in steps:" $component)
        (printf "--set %s=false" $required) "Repeat this upgrade.") -}}
    {{- else -}}
      {{- include "trio-sentinel.refuse" (list $root (printf "This changes the password of the %ss, and old and new pods could not log in to each other. Rotate it in steps (README.md shows them for an existing Secret):" $component)
        (printf "--set %s.additionalPassword=NEW" $values) "Give the clients the new password."
        (printf "--set %s.password=NEW,%s.additionalPassword=OLD" $values $values) (printf "--set %s.additionalPassword=" $values)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and $live.isRolling $old.sends (ne (toJson $old) (toJson $new)) -}}
  {{- include "trio-sentinel.refuse" (list $root "The previous rollout has not finished, so some pods may still use earlier passwords. Wait for it with kubectl rollout status, or undo it with helm rollback.") -}}
{{- end -}}
{{- end -}}
