# The other files hold what Docker Compose 5.8.1 prints for this project:
#   docker compose config >config.yaml
#   docker compose --profile '*' config >profiles.yaml
#   docker compose --all-resources --profile '*' config >resources.yaml
name: shop
services:
  web: {image: bb, depends_on: [db]}
  db: {image: bb, networks: [default, back], volumes: ["data:/data"]}
jobs:
  seed: {image: bb, networks: [back], depends_on: [db], triggers: {manual: true}}
  migrate:
    image: bb
    depends_on: {db: {condition: service_healthy}, seed: {condition: service_completed_successfully}}
    triggers: {manual: true}
  dump: {image: bb, volumes_from: [db], triggers: {manual: true}}
  audit: {image: bb, profiles: [tools], networks: [audit], volumes: ["reports:/reports"], triggers: {manual: true}}
  backup: {image: bb, networks: [offsite], volumes: ["data:/data:ro"], depends_on: [web], triggers: {schedule: ["0 3 * * *"]}}
networks: {back: {}, audit: {}, offsite: {}, unused: {}}
volumes: {data: {}, reports: {}}
