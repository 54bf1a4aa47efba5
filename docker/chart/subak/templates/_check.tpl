{{/* Errors that the schema cannot express or explain. Each message is one line. */}}
{{- define "subak.check" -}}
{{- $name := include "subak.name" . }}
{{- $config := .Values.config }}
{{- $pop := .Values.pop }}

{{- /* A pod's revision label is the name plus 11 characters, and is limited to 63. */}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
  {{- fail (printf "%q cannot name a StatefulSet and its Services: set fullnameOverride to at most 52 lower-case letters, digits and dashes, a letter first" $name) }}
{{- end }}
{{- if not (or $config.budgets $config.key_limits $config.limit_api) }}
  {{- fail "config.budgets is empty, and so is config.key_limits: copy the chart's examples/gateway.yaml, edit it and pass it with --values" }}
{{- end }}

{{- $once := "with config.membership.without_majority: witness a cluster starts by itself; otherwise run kubectl annotate on the pods as helm install shows" }}
{{- range $path, $advice := dict
  "cluster.state" $once
  "cluster.single" "run at least two nodes"
  "cluster.data_dir" "set persistence instead"
  "node.name" "a node is named after its pod, or by pop.name"
  "gossip.listen" "set bindAddress or pop.port instead"
  "gossip.advertise" "set pop.advertise instead"
  "gossip.keys" "put the keys into the Secret's entry gossip-keys"
  "gossip.key_file" "put the keys into the Secret's entry gossip-keys"
  "admin.listen" "restrict the port with networkPolicy instead"
  "admin.token_file" "put the token into the Secret's entry admin-token" }}
  {{- $at := splitList "." $path }}
  {{- if hasKey (get $config (first $at) | default dict) (last $at) }}
    {{- fail (printf "config.%s is managed by the chart: remove it; %s" $path $advice) }}
  {{- end }}
{{- end }}
{{- if hasKey .Values.podAnnotations "subak.io/bootstrap" }}
  {{- fail (print "podAnnotations would let every future pod start a second cluster: remove subak.io/bootstrap; " $once) }}
{{- end }}
{{- range .Values.extraEnv }}
  {{- if has .name (list "SUBAK_CLUSTER_STATE" "SUBAK_CLUSTER_SINGLE") }}
    {{- fail (print "extraEnv would let every future pod start a second cluster: remove " .name "; " $once) }}
  {{- else if eq .name "SUBAK_NODE_DRAIN" }}
    {{- fail "the pods' grace period must follow the drain: remove SUBAK_NODE_DRAIN, and set config.node.drain" }}
  {{- else if eq .name "SUBAK_MEMBERSHIP_WITHOUT_MAJORITY" }}
    {{- fail "the chart must know what extraEnv chooses: remove SUBAK_MEMBERSHIP_WITHOUT_MAJORITY, and set config.membership.without_majority" }}
  {{- end }}
{{- end }}
{{- if and $pop.name (include "subak.witness" .) }}
  {{- fail "a witness knows only the pods of one Kubernetes cluster, and so not the other PoPs: set config.membership.without_majority to regroup, or remove it" }}
{{- end }}

{{- $ports := dict "7946" "gossip" "7947" "the admin interface" }}
{{- $frontends := concat (default list $config.listeners) (default list $config.envoy) }}
{{- with $config.limit_api }}{{ $frontends = append $frontends (dict "name" "limit_api" "listen" .listen) }}{{ end }}
{{- range $frontends }}
  {{- if not (hasPrefix "unix:" .listen) }}
    {{- $port := splitList ":" .listen | last }}
    {{- if not (regexMatch ":[1-9][0-9]*$" .listen) }}
      {{- fail (printf "listener %v has no fixed port in %q: write listen: 0.0.0.0:8080" .name .listen) }}
    {{- else if hasKey $ports $port }}
      {{- fail (printf "port %s of listener %v is in use by %s: choose another port" $port .name (get $ports $port)) }}
    {{- end }}
    {{- $_ := set $ports $port (print "listener " .name) }}
  {{- end }}
{{- end }}

{{- $auto := include "subak.auto" . }}
{{- $scaling := default dict .Values.autoscaling }}
{{- if $auto }}
  {{- if $pop.name }}
    {{- fail "a PoP has a fixed name: list the PoPs in config.nodes, or remove pop.name" }}
  {{- else if and (include "subak.annotated" .) (lt (int (ternary .Values.replicas $scaling.minReplicas (not $scaling.enabled))) 3) }}
    {{- fail "fewer than three pods cannot remove one that has crashed: set replicas and autoscaling.minReplicas to at least 3, or config.membership.without_majority to witness" }}
  {{- end }}
{{- else if $scaling.enabled }}
  {{- fail "an autoscaler cannot change a listed roster: set config.nodes to auto, as in examples/autoscaled.yaml" }}
{{- else if $pop.name }}
  {{- $names := list }}
  {{- range $config.nodes }}{{ $names = append $names (toString .name) }}{{ end }}
  {{- if not (has $pop.name $names) }}
    {{- fail (printf "pop.name %q is not in config.nodes %v: list every PoP there, this one included" $pop.name $names) }}
  {{- else if not ($config.cluster).name }}
    {{- fail "config.cluster.name is missing: give all PoPs the same cluster name" }}
  {{- else if not ($config.gossip).seeds }}
    {{- fail "config.gossip.seeds is empty: list host:port of two or three PoPs" }}
  {{- else if and (eq $pop.expose "LoadBalancer") (not $pop.advertise) }}
    {{- fail "pop.advertise is missing: set it to the DNS name or fixed IP address of this PoP's load balancer" }}
  {{- else if regexMatch `^[^:]*:[^:]*$|\[` $pop.advertise }}
    {{- fail (printf "pop.advertise %q is not a bare host: write only the name or IP address, and set the port in pop.port" $pop.advertise) }}
  {{- else if and (eq $pop.expose "NodePort") (eq (int $pop.port) 7946) }}
    {{- fail "pop.port 7946 is not a node port: choose one from your cluster's range, usually 30000 to 32767" }}
  {{- end }}
{{- else if $config.nodes }}
  {{- fail "config.nodes is made from replicas: remove it, or set pop.name if this release is one of those nodes" }}
{{- else if lt (int .Values.replicas) 2 }}
  {{- fail "replicas is below 2, so no peer could confirm a restart: set replicas to 3, which also tolerates the loss of a pod" }}
{{- end }}

{{- range $option, $kind := dict "serviceMonitor" "ServiceMonitor" "prometheusRule" "PrometheusRule" }}
  {{- if and (get $.Values $option).enabled (not ($.Capabilities.APIVersions.Has "monitoring.coreos.com/v1")) }}
    {{- fail (printf "the cluster has no kind %s: install the Prometheus Operator or set %s.enabled=false (helm template needs --api-versions monitoring.coreos.com/v1)" $kind $option) }}
  {{- end }}
{{- end }}

{{- /* Under helm template, and so under Argo CD, lookup finds nothing and these checks pass. */}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name }}
  {{- $old := dig "data" "subak.yaml" "" . | fromYaml }}
  {{- $was := dig "cluster" "name" "" $old | toString }}
  {{- if and $was (ne $was (include "subak.cluster" $)) }}
    {{- fail (printf "the volumes belong to cluster %q: set config.cluster.name to that, or uninstall and delete the volumes first" $was) }}
  {{- end }}
  {{- if and $old.nodes (ne (kindIs "string" $old.nodes) (not (empty $auto))) }}
    {{- fail "config.nodes: auto decides between a StatefulSet and a Deployment, which cannot replace each other: uninstall the release first" }}
  {{- end }}
  {{- $most := sub (mul 2 (len (default list $old.nodes))) 1 }}
  {{- if and $old.nodes (not $auto) (not $pop.name) (gt (int $.Values.replicas) $most) }}
    {{- fail (printf "new pods must be confirmed by a majority of the new roster: scale to at most %d replicas first, and further when those are ready" $most) }}
  {{- end }}
{{- end }}
{{- /* Every namespace has this ConfigMap, so finding it shows that lookup works. */}}
{{- $secretName := include "subak.secret" . }}
{{- if and .Values.hooks.enabled (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") (eq (include "subak.supply" (list . "Secret" $secretName)) "complete") }}
  {{- $secret := lookup "v1" "Secret" .Release.Namespace $secretName }}
  {{- if not $secret }}
    {{- fail (printf "Secret %s is missing: run kubectl -n %s create secret generic %s --from-literal=gossip-keys=$(openssl rand -base64 32) --from-literal=admin-token=$(openssl rand -base64 32) --from-literal=read-token=$(openssl rand -base64 32)%s" $secretName .Release.Namespace $secretName (ternary "" " --from-literal=limit-api-token=$(openssl rand -base64 32)" (empty (include "subak.limitAPIToken" .)))) }}
  {{- end }}
  {{- $entries := list "gossip-keys" "admin-token" }}
  {{- if .Values.serviceMonitor.enabled }}{{ $entries = append $entries "read-token" }}{{ end }}
  {{- if include "subak.limitAPIToken" . }}{{ $entries = append $entries "limit-api-token" }}{{ end }}
  {{- range $entries }}
    {{- if not (dig "data" . "" $secret) }}
      {{- fail (printf "Secret %s has no entry %s: add it, with the output of subak keygen" $secretName .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
