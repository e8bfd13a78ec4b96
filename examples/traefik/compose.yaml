# Traefik on the server routes to the labelled containers of all machines. README.md leads to the commands.
name: traefik

services:
  traefik:
    image: docker.io/library/traefik:3
    command:
      - --providers.docker.endpoint=unix:///run/discovery/docker.sock
      - --providers.docker.exposedbydefault=false
      - --entrypoints.web.address=:80
      - --entrypoints.web.http.redirections.entrypoint.to=websecure
      - --entrypoints.websecure.address=:443
      - --entrypoints.websecure.asdefault=true
      - --entrypoints.websecure.http.tls.certresolver=letsencrypt
      - --certificatesresolvers.letsencrypt.acme.tlschallenge=true
      - --certificatesresolvers.letsencrypt.acme.storage=/data/acme.json
    ports: ["80:80", "443:443"]
    networks: [public]
    volumes: ["/run/stellar/discovery/public:/run/discovery:ro", "certificates:/data"]
    restart: unless-stopped

networks:
  public:
    external: true # from `stellar network create public --docker --discovery`

volumes:
  certificates:
