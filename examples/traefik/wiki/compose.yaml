services:
  wiki:
    image: docker.io/library/nginx:alpine
    restart: unless-stopped
    networks: [public]
    labels:
      traefik.enable: "true"
      traefik.http.routers.wiki.rule: Host(`wiki.example.com`)
      traefik.http.services.wiki.loadbalancer.server.port: "80"
networks:
  public: {external: true}
