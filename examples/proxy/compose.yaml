# One proxy on the server for the services of all machines. README.md leads to the commands.
name: proxy

services:
  caddy:
    image: docker.io/library/caddy:2
    environment:
      DOMAIN: ${DOMAIN:?set DOMAIN in .env, such as example.com}
      CADDY_OPTION: ${CADDY_OPTION:-}
    ports: ["80:80", "443:443"]
    networks: [proxy]
    volumes: ["./Caddyfile:/etc/caddy/Caddyfile:ro", "certificates:/data"]
    restart: unless-stopped

networks:
  proxy:
    external: true # from `stellar network create proxy --docker`

volumes:
  certificates:
