# For Traefik's file provider, --providers.file.filename: one router and one service per name.
http:
  routers:
    wiki:
      rule: Host(`wiki.example.com`)
      service: wiki
  services:
    wiki:
      loadBalancer:
        servers:
          - url: http://wiki.proxy.stellar.internal:80
