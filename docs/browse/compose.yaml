# Serves the Kubernetes API of a backup on a machine with Docker or Podman, without a cluster. For the steps, see
# docs/recover-one-object.md. Set these variables in the environment, or in a `.env` file next to this one:
#
#   Variable             Default             Description
#   KUBERNETES_VERSION   required            the cluster's version at the time of the backup, such as v1.37.4. Only the minor
#                                            version matters. If you are unsure, guess, and check `kubectl get nodes`
#   BACKUPS              .                   the directory with a subdirectory for each cluster
#   RUN_AS               65532:65532         user and group of all containers, not root. It must be able to read the backups. With
#                                            rootless Podman: 0:0 (untested)
#   CLUSTER_NAME                             the cluster's directory, if there are several; required for a bucket
#   BACKUP               latest              the name of an older backup, as `list` shows it
#   AGE_IDENTITY                             for encrypted backups: a file with the age identity
#   ENCRYPTION_CONFIG                        for encrypted Secrets: the file of kube-apiserver's
#                                            --encryption-provider-config
#   ETCD_USER                                for etcd authentication: root:PASSWORD at the time of the backup
#   TTL                  1h                  how long it runs before its data is removed
#   LOCAL_PORT           16443               its port on 127.0.0.1. If you change it, pass --port to recover.sh connect
#   BACKUP_STORE         file:///backups     s3://bucket/prefix, with the AWS_* variables of your environment;
#                                            azblob://container/prefix, with AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY or
#                                            AZURE_STORAGE_SAS_TOKEN; gs://bucket/prefix
#   GOOGLE_CREDENTIALS                       for gs://: a file with the key of a service account
#   SERVICE_CLUSTER_IP_RANGE  10.96.0.0/12   the cluster's Service CIDR
#   ETCD_UPKEEP_IMAGE, ETCD_IMAGE, KUBE_APISERVER_IMAGE   images from another registry, or in another version
#
# If it does not start, `docker compose ps --all` shows which container failed, and `docker compose logs NAME` why.
# Run `docker compose down --volumes` before each new attempt.
#
#   Container        Symptom                       Fix
#   fetch            already exists                docker compose down --volumes
#   fetch            EACCES, permission denied     set RUN_AS to the files' owner. SELinux: chcon -R -t container_file_t backups
#   fetch            it is encrypted               set AGE_IDENTITY
#   fetch            exit code 4                   use another backup
#   restore          it fails                      set ETCD_IMAGE to the cluster's version or newer. 3.7 restores 3.4 to 3.7
#   alarms, auth     user name is empty,           set ETCD_USER
#                    authentication failed
#   apiserver-files  exit code 2                   fix the EncryptionConfiguration as the message says
#   browse           exit code 4                   read the end of the message: it is the log of kube-apiserver
#   browse           the port is in use            set LOCAL_PORT
#                    Secrets cannot be listed      set ENCRYPTION_CONFIG to the right file
#
# - It needs three times the size of the database on disk, and its size in memory.
# - Anyone who can use Docker on the machine can read everything: do not use a shared host. The port is open on 127.0.0.1 only,
#   with TLS and a token. Before Docker 28, the same network segment can reach it, but has no token.
# - To run a second instance at the same time, use `docker compose --project-name other` and another port.
# - For a machine without a network, save the images when you upgrade the cluster, and `docker load --input images.tar` there:
#   docker save --output images.tar $(docker compose config --images | sort -u)
# - Tested with Docker 20.10 and Compose 2.40 and 5.0, and with Podman 4.3 and docker-compose. podman-compose does not work: it
#   restarts containers that have exited. Before Podman 4.7, start podman.socket, and set DOCKER_HOST to it.
name: etcd-upkeep-browse

x-restricted: &restricted
  user: "${RUN_AS:-65532:65532}"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-etcd-upkeep: &etcd-upkeep
  <<: *restricted
  image: ${ETCD_UPKEEP_IMAGE:-localhost/etcd-upkeep/etcd-upkeep:0.6.3}
  pull_policy: never # for localhost/ only: any local listener could serve that name. Pull another ETCD_UPKEEP_IMAGE yourself

x-etcd: &etcd
  <<: *restricted
  image: ${ETCD_IMAGE:-quay.io/coreos/etcd:v3.7.5}

# Like the containers of one pod. They share a private loopback, because etcd has no password. They share their processes, so
# that the kernel ends all of them when `browse` ends. Otherwise they would keep serving data that was removed.
x-with-browse: &with-browse
  network_mode: service:browse
  pid: service:browse

services:
  fetch:
    <<: *etcd-upkeep
    command: [fetch, "${BACKUP:-latest}", /drill/snapshot.db, --receipt, /drill/receipt.json]
    environment:
      BACKUP_STORE: ${BACKUP_STORE:-file:///backups}
      CLUSTER_NAME: ${CLUSTER_NAME:-}
      BACKUP_AGE_IDENTITY_FILE: ${AGE_IDENTITY:+/identity.txt}
      # These come from the environment of docker compose.
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_REGION:
      AWS_ENDPOINT_URL_S3:
      AZURE_STORAGE_ACCOUNT:
      AZURE_STORAGE_KEY:
      AZURE_STORAGE_SAS_TOKEN:
      AZURE_STORAGE_CONNECTION_STRING:
      GOOGLE_APPLICATION_CREDENTIALS: ${GOOGLE_CREDENTIALS:+/google.json}
      HTTPS_PROXY:
      NO_PROXY:
    volumes:
      - drill:/drill
      # A missing path is a typo. Docker must not create it as an empty directory.
      - {
          type: bind,
          source: "${BACKUPS:-.}",
          target: /backups,
          read_only: true,
          bind: { create_host_path: false },
        }
      - {
          type: bind,
          source: "${AGE_IDENTITY:-/dev/null}",
          target: /identity.txt,
          read_only: true,
          bind: { create_host_path: false },
        }
      - {
          type: bind,
          source: "${GOOGLE_CREDENTIALS:-/dev/null}",
          target: /google.json,
          read_only: true,
          bind: { create_host_path: false },
        }

  restore:
    <<: *etcd
    depends_on: { fetch: { condition: service_completed_successfully } }
    network_mode: none
    # Its own token gives it a new cluster ID, so that it cannot be mistaken for the real cluster.
    command:
      - etcdutl
      - snapshot
      - restore
      - /drill/snapshot.db
      - --data-dir=/drill/etcd
      - --name=drill
      - --initial-cluster=drill=http://127.0.0.1:2380
      - --initial-advertise-peer-urls=http://127.0.0.1:2380
      - --initial-cluster-token=etcd-upkeep-drill
    volumes: [drill:/drill]

  # Starts before the servers, because they use its network and its process namespace. It removes the data when it ends.
  # Its mount keeps the tmpfs alive.
  browse:
    <<: *etcd-upkeep
    depends_on: { restore: { condition: service_completed_successfully } }
    entrypoint: [sh, -c]
    command:
      - |
        trap 'rm -rf /drill/*; exit 143' TERM INT
        for try in $$(seq 600); do [ -s /apiserver/kubeconfig ] && break; sleep 0.2; done
        etcd-upkeep browse --receipt /drill/receipt.json --ttl "$$TTL" --apiserver-log /drill/kube-apiserver.log &
        wait $$!
        code=$$?
        rm -rf /drill/*
        exit $$code
    environment:
      KUBECONFIG: /apiserver/kubeconfig
      TTL: ${TTL:-1h}
    # The port of kube-apiserver, in this network. Without the address it would be open on all interfaces.
    ports: ["127.0.0.1:${LOCAL_PORT:-16443}:6443"]
    volumes: [drill:/drill, apiserver:/apiserver]
    stop_grace_period: 30s # Podman would give none, and the data would stay

  etcd:
    <<: [*etcd, *with-browse]
    depends_on: { browse: { condition: service_started } }
    command:
      - etcd
      - --data-dir=/drill/etcd
      - --name=drill
      - --listen-client-urls=http://127.0.0.1:2379
      - --advertise-client-urls=http://127.0.0.1:2379
      - --listen-peer-urls=http://127.0.0.1:2380
      - --initial-advertise-peer-urls=http://127.0.0.1:2380
      - --initial-cluster=drill=http://127.0.0.1:2380
      - --initial-cluster-token=etcd-upkeep-drill
      - --quota-backend-bytes=17179869184 # high enough for any backup
      - --log-level=warn
    volumes: [drill:/drill]

  # A backup contains its alarms. With NOSPACE, kube-apiserver cannot write, and never becomes ready.
  # etcdctl itself waits for etcd, because a health check would need systemd with Podman.
  alarms:
    <<: [*etcd, *with-browse]
    depends_on: { etcd: { condition: service_started } }
    command:
      [etcdctl, "--endpoints=http://127.0.0.1:2379", --dial-timeout=2m, --command-timeout=2m, alarm, disarm]
    environment:
      ETCDCTL_USER: ${ETCD_USER:-}

  # kube-apiserver has no etcd user. If authentication is disabled, this does nothing.
  auth:
    <<: [*etcd, *with-browse]
    depends_on: { alarms: { condition: service_completed_successfully } }
    command:
      [etcdctl, "--endpoints=http://127.0.0.1:2379", --dial-timeout=2m, --command-timeout=2m, auth, disable]
    environment:
      ETCDCTL_USER: ${ETCD_USER:-}

  apiserver-files:
    <<: *etcd-upkeep
    depends_on: { browse: { condition: service_started } }
    network_mode: none
    command: apiserver /apiserver ${ENCRYPTION_CONFIG:+--encryption-provider-config=/encryption.yaml}
    volumes:
      - apiserver:/apiserver
      - {
          type: bind,
          source: "${ENCRYPTION_CONFIG:-/dev/null}",
          target: /encryption.yaml,
          read_only: true,
          bind: { create_host_path: false },
        }

  kube-apiserver:
    <<: [*restricted, *with-browse]
    image: ${KUBE_APISERVER_IMAGE:-registry.k8s.io/kube-apiserver:${KUBERNETES_VERSION:?set it to the version of the cluster, for example v1.37.4}}
    depends_on:
      auth: { condition: service_completed_successfully }
      apiserver-files: { condition: service_completed_successfully }
    # The binary has this capability, and does not start without it. It only allows low ports.
    cap_add: [NET_BIND_SERVICE]
    command:
      - /go-runner
      - --log-file=/drill/kube-apiserver.log
      - --also-stdout=true
      - --redirect-stderr=true
      - /usr/local/bin/kube-apiserver
      - --etcd-servers=http://127.0.0.1:2379
      # A published port cannot reach a loopback address. No other container is in this network.
      - --bind-address=0.0.0.0
      - --advertise-address=127.0.0.1
      - --secure-port=6443
      - --cert-dir=/apiserver
      - --service-account-issuer=https://kubernetes.default.svc
      - --service-account-key-file=/apiserver/service-account.pub
      - --service-account-signing-key-file=/apiserver/service-account.key
      - --token-auth-file=/apiserver/tokens.csv
      - --authorization-mode=ABAC
      - --authorization-policy-file=/apiserver/policy.jsonl
      - --anonymous-auth=false
      - --endpoint-reconciler-type=none
      - --service-cluster-ip-range=${SERVICE_CLUSTER_IP_RANGE:-10.96.0.0/12}
      - --etcd-compaction-interval=0
      - --disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook
      - --egress-selector-config-file=/apiserver/egress-selector.json
      - --enable-priority-and-fairness=false
      - --feature-gates=APIServerIdentity=false,UnknownVersionInteroperabilityProxy=false
      - --encryption-provider-config=${ENCRYPTION_CONFIG:+/apiserver/encryption.json} # empty: none
    volumes: [drill:/drill, apiserver:/apiserver]

volumes:
  # On the disk, decrypted: `down --volumes` removes it.
  drill: {}
  # In memory, so that the keys of the cluster's Secrets are never on the disk.
  apiserver:
    driver: local
    driver_opts: { type: tmpfs, device: tmpfs, o: mode=1777 }
