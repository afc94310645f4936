{{/*
What runs, drill and browse can reach. The open ports are derived from the URLs in the pod's variables, including extraEnv.

The allow helpers add to `egress`, a map from a destination (its `to` as JSON) to its open ports, so that no destination has two
rules and no rule has a port twice. A `target` is a section of networkPolicy with `to` and `ports`.
*/}}

{{/*
The rules of "run", "drill" or "browse". The last two may have none. A port-forward to browse goes through kubelet, which policies
ignore. Arguments: root, component.
*/}}
{{- define "etcd-upkeep.egressRules" -}}
{{- with .root }}
{{- $policy := .Values.networkPolicy }}
{{- $extraEnv := .Derived.extraEnv }}
{{- $egress := dict }}
{{- $context := dict "egress" $egress "root" . }}
{{- $heartbeats := list }}
{{- if eq $.component "run" }}
{{- $endpoints := .Derived.endpoints | include "etcd-upkeep.parseEndpoints" | fromJsonArray }}
{{- include "etcd-upkeep.allow" (dict "egress" $egress "target" $policy.etcd "urls" $endpoints "defaultPort" 2379) }}
{{- $backupHeartbeat := and .Values.backup.schedule (dig "BACKUP_HEARTBEAT_URL" .Values.backup.heartbeat.existingSecret $extraEnv) }}
{{- $heartbeats = list (dig "HEARTBEAT_URL" .Values.heartbeat.existingSecret $extraEnv) $backupHeartbeat | compact }}
{{- end }}
{{- $pushgateway := and (ne $.component "browse") .Derived.pushgatewayUrl }}
{{- with $pushgateway }}
{{- include "etcd-upkeep.allow" (dict "egress" $egress "target" $policy.pushgateway "urls" (list .) "defaultPort" 9091) }}
{{- end }}
{{- with $heartbeats }}
{{- include "etcd-upkeep.allow" (dict "egress" $egress "target" $policy.heartbeat "urls" . "defaultPort" 443) }}
{{- end }}
{{- with and (ne $.component "browse") .Derived.notifyUrl }}
{{- include "etcd-upkeep.allow" (dict "egress" $egress "target" $policy.notify "urls" (list .) "defaultPort" 443) }}
{{- include "etcd-upkeep.allowProxies" $context }}
{{- end }}
{{- include "etcd-upkeep.allowStore" (dict "egress" $egress "root" . "owner" "store") }}
{{- if eq $.component "run" }}{{ include "etcd-upkeep.allowStore" (dict "egress" $egress "root" . "owner" "copy") }}{{ end }}
{{- if or $pushgateway $heartbeats }}{{ include "etcd-upkeep.allowProxies" $context }}{{ end }}
{{- $dnsPorts := list }}
{{- $dns := $policy.dns.ports }}
{{- /* OpenShift's DNS pods listen on 5353, and a policy applies to the pod's port. */}}
{{- if and (has "53" (toStrings $dns)) (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}{{ $dns = append $dns 5353 }}{{ end }}
{{- range $dns }}
{{- $dnsPorts = concat $dnsPorts (list (dict "protocol" "UDP" "port" (int64 .)) (dict "protocol" "TCP" "port" (int64 .))) }}
{{- end }}
{{- if $egress }}{{ include "etcd-upkeep.addRule" (dict "egress" $egress "to" $policy.dns.to "ports" $dnsPorts) }}{{ end }}
{{- $rules := list }}
{{- range $to, $ports := $egress }}
{{- $rules = append $rules (dict "ports" $ports "to" (fromJsonArray $to)) }}
{{- end }}
{{- $rules = concat $rules $policy.extraEgress }}
{{- range $rules }}{{ include "etcd-upkeep.normalizePolicy" . }}{{ end }}
{{- with $rules }}{{ toYaml . }}{{ end }}
{{- end }}
{{- end }}

{{/* Reads the variables as a run does: lowercase first, http without a scheme, and no ALL_PROXY. Arguments: egress, root. */}}
{{- define "etcd-upkeep.allowProxies" }}
{{- $urls := list }}
{{- range list "https_proxy" "http_proxy" }}
{{- $url := get $.root.Derived.extraEnv . | default (get $.root.Derived.extraEnv (upper .)) }}
{{- if $url }}{{ $urls = append $urls (regexMatch "://|^\\$\\(" $url | ternary $url (printf "http://%s" $url)) }}{{ end }}
{{- end }}
{{- if $urls }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" .root.Values.networkPolicy.proxy "urls" $urls "defaultPort" 3128) }}
{{- end }}
{{- end }}

{{/*
Opens the bucket of "store" or "copy", the servers for its credentials, and the proxies. Nothing for a directory.
Arguments: egress, root, owner.
*/}}
{{- define "etcd-upkeep.allowStore" }}
{{- $variables := include "etcd-upkeep.storeVariables" . | fromJson }}
{{- $store := get $variables "BACKUP_STORE" | trim | lower }}
{{- if regexMatch "^((s3|gs|azblob)://|\\$\\()" $store }}
{{- $values := .root.Values }}
{{- /* An empty URL is the service's default. `metadataVariable` is set if the credentials come from a metadata server. */}}
{{- $url := "" }}
{{- $tokenUrls := list }}
{{- $metadataVariable := "" }}
{{- if hasPrefix "gs:" $store }}
{{- $url = get $variables "STORAGE_EMULATOR_HOST" }}
{{- if $variables.GOOGLE_APPLICATION_CREDENTIALS }}{{ $tokenUrls = list "" }}
{{- else if not $url }}{{ $metadataVariable = "GCE_METADATA_HOST" }}
{{- end }}
{{- else if hasPrefix "azblob:" $store }}
{{- $url = get $variables "AZURE_STORAGE_SERVICE_ENDPOINT" }}
{{- $label := "azure.workload.identity/use" }}
{{- if pick $variables "AZURE_STORAGE_CONNECTION_STRING" "AZURE_STORAGE_KEY" "AZURE_STORAGE_SAS_TOKEN" }}
{{- /* With a key or a SAS token, no identity server is needed. */}}
{{- else if or (pick $variables "AZURE_CLIENT_SECRET" "AZURE_CLIENT_CERTIFICATE_PATH" "AZURE_FEDERATED_TOKEN_FILE") (dig $label (get $values.commonLabels $label) $values.podLabels) }}
{{- $tokenUrls = list (get $variables "AZURE_AUTHORITY_HOST") }}
{{- else }}{{ $metadataVariable = "AZURE_POD_IDENTITY_AUTHORITY_HOST" }}
{{- end }}
{{- else }}
{{- $endpoint := get $variables "AWS_ENDPOINT_URL" }}
{{- $url = $variables.AWS_ENDPOINT_URL_S3 | default $endpoint }}
{{- if not $variables.AWS_ACCESS_KEY_ID }}
{{- $tokenUrls = list ($variables.AWS_ENDPOINT_URL_STS | default $endpoint) }}
{{- if $variables.mayUseOwnSts }}{{ $tokenUrls = append $tokenUrls $endpoint }}{{ end }}
{{- end }}
{{- end }}
{{- include "etcd-upkeep.allow" (dict "egress" .egress "target" (get $values.networkPolicy .owner) "urls" (list $url) "defaultPort" 443) }}
{{- $credentials := $values.networkPolicy.credentials }}
{{- range $tokenUrls }}
{{- include "etcd-upkeep.allow" (dict "egress" $.egress "target" $credentials "urls" (list .) "defaultPort" 443) }}
{{- end }}
{{- with $metadataVariable }}
{{- $host := get $variables . }}
{{- if not $host }}
{{- /* GKE sends pods to another address and other ports: https://cloud.google.com/kubernetes-engine/docs/concepts/workload-identity */}}
{{- $usual := list (dict "ipBlock" (dict "cidr" "169.254.169.254/32")) (dict "ipBlock" (dict "cidr" "169.254.169.252/32")) }}
{{- $credentials = dict "to" ($credentials.to | default $usual) "ports" ($credentials.ports | default (list 80 987 988 8080)) }}
{{- end }}
{{- include "etcd-upkeep.allow" (dict "egress" $.egress "target" $credentials "urls" (list $host) "defaultPort" 80) }}
{{- end }}
{{- include "etcd-upkeep.allowProxies" . }}
{{- end }}
{{- end }}

{{/*
All variables of "store" or "copy", without their prefix, as a JSON map. `$(NAME)` stands for the value of a Secret, which the
chart cannot read. The copy has those of the first store, unless it has its own.
Arguments: root, owner.
*/}}
{{- define "etcd-upkeep.storeVariables" -}}
{{- $variables := dict }}
{{- $own := dict }}
{{- $backup := .root.Values.backup }}
{{- range $owner, $target := dict "store" $variables "copy" $own }}
{{- $store := get $.root.Derived $owner }}
{{- $all := merge (dict "BACKUP_STORE" $backup.store "BACKUP_COPY_STORE" $backup.copy.store) $store.settings }}
{{- range $name, $_ := $store.secrets }}{{ $_ := set $all $name (printf "$(%s)" $name) }}{{ end }}
{{- range $name, $value := $.root.Derived.extraEnv }}{{ $_ := set $all $name $value }}{{ end }}
{{- range $name, $value := $all }}
{{- if and $value (hasPrefix $store.prefix $name) }}
{{- $_ := set $target (regexReplaceAll "^STORE$" (trimPrefix $store.prefix $name) "BACKUP_STORE") $value }}
{{- end }}
{{- end }}
{{- end }}
{{- if eq .owner "copy" }}
{{- $token := pick $variables "AZURE_FEDERATED_TOKEN_FILE" }}
{{- /* Variables that belong together, as the job reads them: if the copy has one of a set, it inherits none of that set. */}}
{{- range $set := list
  (list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN" "AWS_PROFILE" "AWS_ROLE_ARN" "AWS_WEB_IDENTITY_TOKEN_FILE")
  (list "AWS_ENDPOINT_URL" "AWS_ENDPOINT_URL_S3")
  (list "GOOGLE_APPLICATION_CREDENTIALS" "STORAGE_EMULATOR_HOST" "GCE_METADATA_HOST")
  (list "AZURE_STORAGE_ACCOUNT" "AZURE_STORAGE_SERVICE_ENDPOINT" "AZURE_STORAGE_CONNECTION_STRING" "AZURE_STORAGE_KEY" "AZURE_STORAGE_SAS_TOKEN")
  (list "AZURE_CLIENT_ID" "AZURE_CLIENT_SECRET" "AZURE_CLIENT_CERTIFICATE_PATH" "AZURE_FEDERATED_TOKEN_FILE" "AZURE_TENANT_ID")
}}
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
