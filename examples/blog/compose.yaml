# A blog at home, served through a rented server. README.md leads to the commands.
name: blog

services:
  proxy:
    image: docker.io/library/caddy:2
    command: [caddy, reverse-proxy, --from, "${SITE:-:80}", --to, "app:80"]
    ports: ["80:80", "443:443"]
    networks: [front]
    volumes: ["certificates:/data"]
    depends_on: [app]
    restart: unless-stopped

  app:
    image: docker.io/library/wordpress:6
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: blog
      WORDPRESS_DB_USER: blog
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD:-}
    networks: [front, back]
    volumes: ["files:/var/www/html"]
    depends_on: [db]
    restart: unless-stopped

  db:
    image: docker.io/library/mariadb:11
    environment:
      MARIADB_DATABASE: blog
      MARIADB_USER: blog
      MARIADB_PASSWORD: ${DB_PASSWORD:-}
      MARIADB_RANDOM_ROOT_PASSWORD: "yes"
    networks: [back]
    volumes: ["database:/var/lib/mysql"]
    restart: unless-stopped

networks:
  front:
  back:
    internal: true

volumes:
  certificates:
  files:
  database:
