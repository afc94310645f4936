{{/*
What runs, drill and browse can reach. The open ports are derived from the URLs in the pod's variables, including extraEnv.

The allow helpers add to `egress`, a map from a destination (its `to` as JSON) to its open ports, so that no destination has two
rules and no rule has a port twice. A `target` is a section of networkPolicy with `to` and `ports`.
*/}}

{{- define "etcd-upkeep.runEgress" -}}
{{- $policy := .Values.networkPolicy }}
{{- $egress := dict }}
{{- $endpoints := include "etcd-upkeep.getVariable" (dict "root" . "name" "ETCDCTL_ENDPOINTS" "value" (join "," .Values.etcd.endpoints)) }}
{{- include "etcd-upkeep.allow" (dict "egress" $egress "target" $policy.etcd "urls" (include "etcd-upkeep.parseEndpoints" $endpoints | fromJsonArray) "defaultPort" 2379) }}
{{- $pushgateway := include "etcd-upkeep.pushgatewayUrl" . }}
{{- include "etcd-upkeep.allowPushgateway" (dict "egress" $egress "root" .) }}
{{- $heartbeats := list
  (include "etcd-upkeep.getVariable" (dict "root" . "name" "HEARTBEAT_URL" "value" .Values.heartbeat.existingSecret))
  (and .Values.backup.schedule (include "etcd-upkeep.getVariable" (dict "root" . "name" "BACKUP_HEARTBEAT_URL" "value" .Values.backup.heartbeat.existingSecret)))
  | compact
}}
{{- if $heartbeats }}
{{- include "etcd-upkeep.allow" (dict "egress" $egress "target" $policy.heartbeat "urls" $heartbeats "defaultPort" 443) }}
{{- end }}
{{- include "etcd-upkeep.allowNotify" (dict "egress" $egress "root" .) }}
{{- include "etcd-upkeep.allowStore" (dict "egress" $egress "root" . "owner" "store") }}
{{- include "etcd-upkeep.allowStore" (dict "egress" $egress "root" . "owner" "copy") }}
{{- if or $pushgateway $heartbeats }}
{{- include "etcd-upkeep.allowProxies" (dict "egress" $egress "root" .) }}
{{- end }}
{{- include "etcd-upkeep.allowDns" (dict "egress" $egress "target" $policy.dns) }}
{{- include "etcd-upkeep.egressRules" (dict "egress" $egress "extraRules" $policy.extraEgress) }}
{{- end }}

{{/* Empty if the store is a directory, there is no Pushgateway or webhook, and the values add no rules. */}}
{{- define "etcd-upkeep.drillEgress" -}}
{{- $egress := dict }}
{{- include "etcd-upkeep.allowPushgateway" (dict "egress" $egress "root" .) }}
{{- include "etcd-upkeep.allowNotify" (dict "egress" $egress "root" .) }}
{{- include "etcd-upkeep.allowStore" (dict "egress" $egress "root" . "owner" "store") }}
{{- if include "etcd-upkeep.pushgatewayUrl" . }}
{{- include "etcd-upkeep.allowProxies" (dict "egress" $egress "root" .) }}
{{- end }}
{{- if $egress }}{{ include "etcd-upkeep.allowDns" (dict "egress" $egress "target" .Values.networkPolicy.dns) }}{{ end }}
{{- include "etcd-upkeep.egressRules" (dict "egress" $egress "extraRules" .Values.networkPolicy.extraEgress) }}
{{- end }}

{{/* Empty if the store is a directory and the values add no rules. A port-forward goes through kubelet, which policies ignore. */}}
{{- define "etcd-upkeep.browseEgress" -}}
{{- $egress := dict }}
{{- include "etcd-upkeep.allowStore" (dict "egress" $egress "root" . "owner" "store") }}
{{- if $egress }}{{ include "etcd-upkeep.allowDns" (dict "egress" $egress "target" .Values.networkPolicy.dns) }}{{ end }}
{{- include "etcd-upkeep.egressRules" (dict "egress" $egress "extraRules" .Values.networkPolicy.extraEgress) }}
{{- end }}

{{/* The NetworkPolicy of "drill" or "browse". Arguments: root, component, rules. */}}
{{- define "etcd-upkeep.componentPolicy" -}}
{{- with .root -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- $name := include (printf "etcd-upkeep.%sName" $.component) . }}
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" $.component "name" $name) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "etcd-upkeep.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: {{ $.component }}
  policyTypes: [Ingress, Egress]
  {{- with $.rules }}
  egress:
    {{- . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Arguments: egress, root. */}}
{{- define "etcd-upkeep.allowPushgateway" }}
{{- with include "etcd-upkeep.pushgatewayUrl" .root }}
{{- include "etcd-upkeep.allow" (dict "egress" $.egress "target" $.root.Values.networkPolicy.pushgateway "urls" (list .) "defaultPort" 9091) }}
{{- end }}
{{- end }}

{{/* Opens the webhook and the proxies. Arguments: egress, root. */}}
{{- define "etcd-upkeep.allowNotify" }}
{{- with include "etcd-upkeep.notifyUrl" .root }}
{{- include "etcd-upkeep.allow" (dict "egress" $.egress "target" $.root.Values.networkPolicy.notify "urls" (list .) "defaultPort" 443) }}
{{- include "etcd-upkeep.allowProxies" $ }}
{{- end }}
{{- end }}

{{/* Reads the variables as a run does: lowercase first, http without a scheme, and no ALL_PROXY. Arguments: egress, root. */}}
{{- define "etcd-upkeep.allowProxies" }}
{{- $urls := list }}
{{- range list "https_proxy" "http_proxy" }}
{{- $url := include "etcd-upkeep.getVariable" (dict "root" $.root "name" . "value" "") | default (include "etcd-upkeep.getVariable" (dict "root" $.root "name" (upper .) "value" "")) }}
{{- if $url }}{{ $urls = append $urls (regexMatch "://|^\\$\\(" $url | ternary $url (printf "http://%s" $url)) }}{{ end }}
{{- end }}
{{- if $urls }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" .root.Values.networkPolicy.proxy "urls" $urls "defaultPort" 3128) }}
{{- end }}
{{- end }}

{{/* Arguments: egress, target. */}}
{{- define "etcd-upkeep.allowDns" }}
{{- $ports := list }}
{{- range .target.ports }}
{{- $ports = concat $ports (list (dict "protocol" "UDP" "port" (int64 .)) (dict "protocol" "TCP" "port" (int64 .))) }}
{{- end }}
{{- include "etcd-upkeep.addRule" (dict "egress" .egress "to" .target.to "ports" $ports) }}
{{- end }}

{{/*
Opens the bucket of "store" or "copy", the servers for its credentials, and the proxies. Nothing for a directory.
Arguments: egress, root, owner.
*/}}
{{- define "etcd-upkeep.allowStore" }}
{{- $variables := include "etcd-upkeep.storeVariables" (dict "root" .root "owner" .owner) | fromJson }}
{{- $store := get $variables "BACKUP_STORE" | trim | lower }}
{{- if regexMatch "^((s3|gs|azblob)://|\\$\\()" $store }}
{{- $target := get .root.Values.networkPolicy .owner }}
{{- $arguments := dict "egress" .egress "root" .root "target" $target "variables" $variables }}
{{- if hasPrefix "gs:" $store }}{{ include "etcd-upkeep.allowGoogle" $arguments }}
{{- else if hasPrefix "azblob:" $store }}{{ include "etcd-upkeep.allowAzure" $arguments }}
{{- else }}{{ include "etcd-upkeep.allowS3" $arguments }}
{{- end }}
{{- include "etcd-upkeep.allowProxies" (dict "egress" .egress "root" .root) }}
{{- end }}
{{- end }}

{{/* allowS3, allowGoogle and allowAzure have the same arguments: egress, root, target, variables. */}}
{{- define "etcd-upkeep.allowS3" }}
{{- $credentials := .root.Values.networkPolicy.credentials }}
{{- $endpoint := get .variables "AWS_ENDPOINT_URL" }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" .target "urls" (list (get .variables "AWS_ENDPOINT_URL_S3" | default $endpoint)) "defaultPort" 443) }}
{{- if not (get .variables "AWS_ACCESS_KEY_ID") }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" $credentials "urls" (list (get .variables "AWS_ENDPOINT_URL_STS" | default $endpoint)) "defaultPort" 443) }}
{{- if .variables.mayUseOwnSts }}{{ include "etcd-upkeep.allow" (dict "egress" .egress "target" $credentials "urls" (list $endpoint) "defaultPort" 443) }}{{ end }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.allowGoogle" }}
{{- $credentials := .root.Values.networkPolicy.credentials }}
{{- $emulator := get .variables "STORAGE_EMULATOR_HOST" }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" .target "urls" (list $emulator) "defaultPort" 443) }}
{{- if get .variables "GOOGLE_APPLICATION_CREDENTIALS" }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" $credentials "urls" list "defaultPort" 443) }}
{{- else if not $emulator }}
{{- include "etcd-upkeep.allowMetadata" (dict "egress" .egress "target" $credentials "host" (get .variables "GCE_METADATA_HOST")) }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.allowAzure" }}
{{- $credentials := .root.Values.networkPolicy.credentials }}
{{- $values := .root.Values }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" .target "urls" (list (get .variables "AZURE_STORAGE_SERVICE_ENDPOINT")) "defaultPort" 443) }}
{{- /* With a key or a SAS token, no identity server is needed. */}}
{{- if not (or (get .variables "AZURE_STORAGE_CONNECTION_STRING") (get .variables "AZURE_STORAGE_KEY") (get .variables "AZURE_STORAGE_SAS_TOKEN")) }}
{{- $labels := include "etcd-upkeep.mergeMaps" (list $values.commonLabels $values.podLabels) | fromYaml }}
{{- if or (pick .variables "AZURE_CLIENT_SECRET" "AZURE_CLIENT_CERTIFICATE_PATH" "AZURE_FEDERATED_TOKEN_FILE") (get $labels "azure.workload.identity/use") }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" $credentials "urls" (list (get .variables "AZURE_AUTHORITY_HOST")) "defaultPort" 443) }}
{{- else }}
{{- include "etcd-upkeep.allowMetadata" (dict "egress" .egress "target" $credentials "host" (get .variables "AZURE_POD_IDENTITY_AUTHORITY_HOST")) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Opens the metadata server, which provides the identity of the pod or the node: at the given host, or at its usual address. GKE
sends pods to another address and other ports: https://cloud.google.com/kubernetes-engine/docs/concepts/workload-identity
Arguments: egress, target, host.
*/}}
{{- define "etcd-upkeep.allowMetadata" }}
{{- if .host }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" .target "urls" (list .host) "defaultPort" 80) }}
{{- else }}
{{- $to := .target.to | default (list (dict "ipBlock" (dict "cidr" "169.254.169.254/32")) (dict "ipBlock" (dict "cidr" "169.254.169.252/32"))) }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" (dict "to" $to "ports" (.target.ports | default (list 80 987 988 8080))) "urls" list "defaultPort" 80) }}
{{- end }}
{{- end }}

{{/*
All variables of "store" or "copy", without their prefix, as a JSON map. `$(NAME)` stands for the value of a Secret, which the
chart cannot read. The copy has those of the first store, unless it has its own.
Arguments: root, owner.
*/}}
{{- define "etcd-upkeep.storeVariables" -}}
{{- $variables := include "etcd-upkeep.ownStoreVariables" (dict "root" .root "values" .root.Values.backup "owner" "store" "prefix" "") | fromJson }}
{{- if eq .owner "copy" }}
{{- $own := include "etcd-upkeep.ownStoreVariables" (dict "root" .root "values" .root.Values.backup.copy "owner" "copy" "prefix" "BACKUP_COPY_") | fromJson }}
{{- $token := pick $variables "AZURE_FEDERATED_TOKEN_FILE" }}
{{- range include "etcd-upkeep.variableSets" . | fromYamlArray }}
{{- $set := . }}
{{- $isOwn := false }}
{{- range $set }}{{ $isOwn = or $isOwn (hasKey $own .) }}{{ end }}
{{- if $isOwn }}{{ range $set }}{{ $_ := unset $variables . }}{{ end }}{{ end }}
{{- end }}
{{- /* The copy's own identity replaces the key of the first store, and needs a token server. */}}
{{- if pick $own "AZURE_CLIENT_ID" "AZURE_CLIENT_SECRET" "AZURE_CLIENT_CERTIFICATE_PATH" "AZURE_FEDERATED_TOKEN_FILE" "AZURE_TENANT_ID" }}
{{- $variables = omit $variables "AZURE_STORAGE_CONNECTION_STRING" "AZURE_STORAGE_KEY" "AZURE_STORAGE_SAS_TOKEN" }}
{{- end }}
{{- if pick $own "AWS_CONFIG_FILE" "AWS_SHARED_CREDENTIALS_FILE" }}{{ $_ := unset $variables "AWS_ACCESS_KEY_ID" }}{{ end }}
{{- /* A copy with its own credentials does not use the STS of a first store on another server. */}}
{{- if and (pick $own "AWS_ROLE_ARN" "AWS_PROFILE" "AWS_CONFIG_FILE") (pick $own "AWS_ENDPOINT_URL" "AWS_ENDPOINT_URL_S3") (not $own.AWS_ENDPOINT_URL_STS) }}
{{- $_ := set $variables "mayUseOwnSts" true }}
{{- end }}
{{- $_ := unset $variables "BACKUP_STORE" }}
{{- $variables = merge $own $variables $token }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{/*
The variables that the values and extraEnv set for one store. _store.tpl explains the arguments.
Arguments: root, values, owner, prefix.
*/}}
{{- define "etcd-upkeep.ownStoreVariables" -}}
{{- $bucket := dict "values" .values "owner" .owner "prefix" "" }}
{{- $variables := include "etcd-upkeep.bucketSettings" $bucket | fromJson }}
{{- $_ := set $variables "BACKUP_STORE" .values.store }}
{{- range $name, $secret := include "etcd-upkeep.bucketSecrets" $bucket | fromJson }}
{{- $_ := set $variables $name (printf "$(%s)" $name) }}
{{- end }}
{{- range .root.Values.extraEnv }}
{{- if hasPrefix $.prefix .name }}
{{- $name := trimPrefix $.prefix .name }}
{{- $name = ternary "BACKUP_STORE" $name (eq $name "STORE") }}
{{- $_ := set $variables $name (ternary (printf "$(%s)" .name) (default "" .value) (not (empty .valueFrom))) }}
{{- end }}
{{- end }}
{{- range $name, $value := $variables }}{{ if not $value }}{{ $_ := unset $variables $name }}{{ end }}{{ end }}
{{- toJson $variables }}
{{- end }}

{{/* Variables that belong together, as the job reads them: if the copy has one of a set, it inherits none of that set. */}}
{{- define "etcd-upkeep.variableSets" -}}
- [AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, AWS_PROFILE, AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE]
- [AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3]
- [GOOGLE_APPLICATION_CREDENTIALS, STORAGE_EMULATOR_HOST, GCE_METADATA_HOST]
- [AZURE_STORAGE_ACCOUNT, AZURE_STORAGE_SERVICE_ENDPOINT, AZURE_STORAGE_CONNECTION_STRING, AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN]
- [AZURE_CLIENT_ID, AZURE_CLIENT_SECRET, AZURE_CLIENT_CERTIFICATE_PATH, AZURE_FEDERATED_TOKEN_FILE, AZURE_TENANT_ID]
{{- end }}

{{/*
Opens the ports of the target and of the URLs. Without either, opens the default port.
Arguments: egress, target, urls, defaultPort.
*/}}
{{- define "etcd-upkeep.allow" }}
{{- $numbers := .target.ports }}
{{- range .urls }}
{{- with include "etcd-upkeep.parsePort" (trim .) }}{{ $numbers = append $numbers . }}{{ end }}
{{- end }}
{{- $ports := list }}
{{- range $numbers | default (list .defaultPort) }}{{ $ports = append $ports (dict "protocol" "TCP" "port" (int64 .)) }}{{ end }}
{{- include "etcd-upkeep.addRule" (dict "egress" .egress "to" .target.to "ports" $ports) }}
{{- end }}

{{/* Arguments: egress, to, ports. */}}
{{- define "etcd-upkeep.addRule" }}
{{- $to := .to | toJson }}
{{- /* A rule without ports would open all of them. */}}
{{- with .ports }}{{ $_ := set $.egress $to (concat (get $.egress $to | default list) . | uniq) }}{{ end }}
{{- end }}

{{/* Arguments: egress, extraRules. */}}
{{- define "etcd-upkeep.egressRules" }}
{{- $rules := list }}
{{- range $to, $ports := .egress }}
{{- $rules = append $rules (dict "ports" $ports "to" (fromJsonArray $to)) }}
{{- end }}
{{- $rules = concat $rules .extraRules }}
{{- range $rules }}{{ include "etcd-upkeep.normalizePolicy" . }}{{ end }}
{{- with $rules }}{{ toYaml . }}{{ end }}
{{- end }}

{{/*
Converts part of a policy to what the API server stores. The server drops empty lists, so each apply would show a difference. It
reads a number in quotes as the name of a port.
*/}}
{{- define "etcd-upkeep.normalizePolicy" }}
{{- $map := . }}
{{- range $key, $value := . }}
{{- /* Children come first, because they can leave a map empty. */}}
{{- if kindIs "map" $value }}
{{- include "etcd-upkeep.normalizePolicy" $value }}
{{- else if kindIs "slice" $value }}
{{- range $value }}{{ if kindIs "map" . }}{{ include "etcd-upkeep.normalizePolicy" . }}{{ end }}{{ end }}
{{- end }}
{{- if or (kindIs "invalid" $value) (and (not $value) (or (kindIs "slice" $value) (eq $key "matchLabels"))) }}
{{- $_ := unset $map $key }}
{{- else if and (has $key (list "port" "endPort")) (regexMatch "^[1-9][0-9]*$" (toString $value)) }}
{{- $_ := set $map $key (int64 $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The port of a URL, or of `host:port`. Empty if it is unknown. urlParse would fail on some values. */}}
{{- define "etcd-upkeep.parsePort" -}}
{{- $scheme := regexFind "^[a-zA-Z]+://" . }}
{{- $host := regexReplaceAll "^[^/]*@" (regexReplaceAll "[/?#].*$" (trimPrefix $scheme .) "") "" }}
{{- $port := regexFind "[1-9][0-9]*$" (regexFind ":[0-9]+$" $host) }}
{{- if $port }}{{ $port }}
{{- else if not (contains "$(" .) }}{{ get (dict "https://" "443" "http://" "80") (lower $scheme) }}
{{- end }}
{{- end }}
