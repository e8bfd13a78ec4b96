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
      - Getting started: getting-started.md
      - Add Stellar to a Docker host: guides/existing-host.md
      - Run your compose files: guides/compose.md
      - Split a project with git and profiles: guides/git.md
      - Update a project: guides/update.md
      - Move a service: guides/move-service.md
      - One proxy for all projects: proxy.md
      - Route by Traefik's labels: guides/traefik.md
      - Forward a port to a container at home: guides/port.md
      - Add a machine: guides/add-machine.md
      - Reach containers from a laptop or a phone: guides/laptop.md
      - Back up and replace the server: guides/replace-server.md
      - Move to a new server: guides/move-server.md
      - Upgrade Stellar: guides/upgrade.md
      - Uninstall Stellar: guides/uninstall.md
      - Find out why something is unreachable: guides/diagnose.md
  - Reference:
      - Overview:
          - Concepts: concepts.md
          - Requirements: requirements.md
          - Comparison: comparison.md
          - Performance: performance.md
      - Containers:
          - Compose: compose.md
          - Compose with Docker: compose-docker.md
          - Compose with nerdctl: compose-nerdctl.md
          - Services: services.md
          - Connected Docker networks: connected-networks.md
          - Converting Docker's networks: docker-networks.md
          - stellar run: run.md
          - Docker, ctr and other clients: clients.md
          - Labels: labels.md
          - CNI and podman: cni.md
          - stellar-runc: runtime.md
      - Networking:
          - Networks: networks.md
          - Names: names.md
          - Published ports: ports.md
          - Forwarded ports: forwarded-ports.md
          - Discovery: discovery.md
          - IPv6: ipv6.md
          - Firewalls: firewalls.md
          - Machines in several networks: sites.md
          - Infrastructure routers: routers.md
          - The fast path: fast-path.md
      - Operations:
          - How many servers: operations/index.md
          - Package and unit: systemd.md
          - Nodes: operations/nodes.md
          - Backup and restore: operations/backup.md
          - Recovery: operations/recovery.md
          - Mixed versions and going back: operations/upgrade.md
          - Tokens and certificates: operations/certificates.md
      - Diagnosis:
          - Troubleshooting: troubleshooting.md
          - The web page: web.md
          - Monitoring: metrics.md
      - Promises:
          - Security: security.md
          - When something fails: reliability.md
      - Tables:
          - Commands: cli.md
          - Configuration: config.md
          - Limits: limits.md
          - Timers and thresholds: timers.md
  - Internals:
      - Architecture: architecture.md
      - Paths between nodes: internals/paths.md
      - The DNS server's state: internals/dns.md
      - Rules and routes in the kernel: internals/kernel.md
      - Authorization between nodes: authorization.md
      - Tests of promises: internals/promise-tests.md
      - Benchmarks: internals/benchmarks.md
      - Dependencies: dependencies.md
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
