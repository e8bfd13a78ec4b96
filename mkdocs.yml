# The documentation as a site: `make docs` (mkdocs build --strict). A test of package
# internal/archtest holds nav against docs, and every link.
site_name: Stellar
site_description: One container network for a few machines
docs_dir: docs
site_dir: .cache/site
use_directory_urls: true
theme:
  name: mkdocs
  highlightjs: false
plugins:
  - search
nav:
  - Start: index.md
  - Guides:
      - Three machines with containerd: guides/containerd.md
      - Run etcd and PostgreSQL on three machines: guides/clustered.md
      - Add Stellar to a Docker host: guides/existing-host.md
      - Publish your apps: proxy.md
      - Reach private apps from a laptop or a phone: guides/laptop.md
      - Reach a NAS or a program of the host: external-services.md
      - Give Traefik the labels of all machines: guides/traefik.md
      - Split a project with git and profiles: guides/git.md
      - Getting started with empty machines: getting-started.md
      - Start a new proxy on the server: guides/new-proxy.md
      - Move Traefik to the server: guides/move-traefik.md
      - Forward a port: forwarded-ports.md
      - Split, update and move services: guides/compose.md
      - Add a machine: guides/add-machine.md
      - Back up, replace or move the server: guides/replace-server.md
      - Upgrade Stellar: operations/upgrade.md
      - Uninstall Stellar: guides/uninstall.md
      - Find out why something is unreachable: guides/diagnose.md
  - Reference:
      - Overview:
          - Concepts: concepts.md
          - Comparison: comparison.md
          - Performance: performance.md
          - Security: security.md
          - Promises: reliability.md
      - Containers:
          - Compose: compose.md
          - Docker's networks: docker-networks.md
          - Compose with nerdctl: compose-nerdctl.md
          - Single containers: containers.md
          - CNI and podman: cni.md
      - Networking:
          - Networks: networks.md
          - Names: names.md
          - Published ports: ports.md
          - What is public: public.md
          - Discovery: discovery.md
          - IPv6: ipv6.md
          - Firewalls: firewalls.md
          - Machines at several sites: sites.md
          - Infrastructure routers: routers.md
          - The fast path: fast-path.md
      - Operations:
          - Installation: installation.md
          - Nodes: operations/nodes.md
          - Backup and recovery: operations/recovery.md
          - Monitoring: metrics.md
          - Troubleshooting: troubleshooting.md
          - Commands: cli.md
          - Configuration: config.md
          - Programming: programming.md
  - Internals:
      - Design:
          - Architecture: architecture.md
          - The code of each feature: internals/code.md
          - Authorization between nodes: internals/authorization.md
          - Dependencies: internals/dependencies.md
      - Development:
          - Adding to Stellar: internals/extending.md
          - Releasing: internals/releasing.md
      - Mechanisms:
          - Attaching containers: internals/containers.md
          - Placement and Docker's networks: internals/projects.md
          - Networks and ports: internals/networks.md
          - The namespace of an external service: internals/external-services.md
          - The DNS server: internals/dns.md
          - The discovery socket: internals/discovery.md
          - Paths between nodes: internals/paths.md
          - Membership and restores: internals/cluster.md
          - Diagnosis: internals/diagnosis.md
          - Stellar on a host: internals/host.md
          - Rules and routes in the kernel: internals/kernel.md
      - Numbers and tests:
          - Limits: internals/limits.md
          - Timers: internals/timers.md
          - Benchmarks: internals/benchmarks.md
      - Decisions:
          - Overview: adr/index.md
          - Why not …: adr/why-not.md
          - "5 One port, and the cluster's own CA": adr/0005-one-port-certificates-by-alpn.md
          - "6 A container waits for its network by ptrace": adr/0006-the-hold-by-ptrace.md
          - "8 A node with a damaged store joins again": adr/0008-a-damaged-store-is-set-aside.md
          - "9 Generations and incarnations order recovered clusters": adr/0009-lives-of-a-generation.md
          - "11 An address belongs to a container, not to its task": adr/0011-attach-before-the-program-runs.md
          - "12 Raft leases subnets, nodes lease addresses": adr/0012-consensus-for-subnets-not-for-addresses.md
          - "13 Replicated commands are idempotent and total": adr/0013-commands-are-idempotent-and-total.md
          - "16 The agent touches only objects with its mark": adr/0016-our-mark-on-kernel-objects.md
          - "18 Two attach modes: a bridge, or a route for each container": adr/0018-two-attach-modes.md
          - "23 Anti-spoofing filters, and no flooding": adr/0023-nobody-speaks-for-another.md
          - "24 Followers receive the log outside Raft": adr/0024-a-follower-is-sent-the-log.md
          - "25 Networks are isolated on the IP layer": adr/0025-networks-are-apart-on-the-ip-layer.md
          - "26 Netlink through the library": adr/0026-netlink-through-the-library.md
          - "27 An exit has two locks": adr/0027-exits-have-two-locks.md
