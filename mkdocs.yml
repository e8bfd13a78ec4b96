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
# The pages of docs/internals are built too, but are not in the menu.
nav:
  - How Stellar works: index.md
  - Guides:
      - Install, upgrade and remove: installation.md
      - Machines on a LAN: lan.md
      - A homelab behind a server: homelab.md
      - Laptops, phones and a NAS: devices.md
      - A project on several machines: compose.md
      - Traefik on several machines: traefik.md
      - Run the cluster: cluster.md
      - Monitor and troubleshoot: troubleshooting.md
  - Topics:
      - Containers: containers.md
      - Names: names.md
      - Networks and ports: networks.md
      - Security: security.md
      - Firewalls: firewalls.md
      - Routers, BGP and the fast path: routers.md
      - Limits, figures and alternatives: limits.md
  - Reference:
      - Commands: cli.md
      - Configuration: config.md
      - Metrics and alerts: metrics.md
      - Cause codes: causes.md
