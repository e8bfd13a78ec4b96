name: shop
services:
  db:
    image: bb
    networks:
      back: null
      default: null
    volumes:
      - type: volume
        source: data
        target: /data
        volume: {}
  web:
    image: bb
    networks:
      default: null
    depends_on:
      db:
        condition: service_started
        required: true
jobs:
  audit:
    name: audit
    profiles:
      - tools
    triggers:
      manual: true
    image: bb
    networks:
      audit: null
    volumes:
      - type: volume
        source: reports
        target: /reports
        volume: {}
  backup:
    name: backup
    triggers:
      schedule:
        - cron: 0 3 * * *
    image: bb
    networks:
      offsite: null
    volumes:
      - type: volume
        source: data
        target: /data
        read_only: true
        volume: {}
    depends_on:
      web:
        condition: service_started
        required: true
  dump:
    name: dump
    triggers:
      manual: true
    image: bb
    networks:
      default: null
    volumes_from:
      - db
    depends_on:
      db:
        condition: service_started
        required: true
  migrate:
    name: migrate
    triggers:
      manual: true
    image: bb
    networks:
      default: null
    depends_on:
      db:
        condition: service_healthy
        required: true
      seed:
        condition: service_completed_successfully
        required: true
  seed:
    name: seed
    triggers:
      manual: true
    image: bb
    networks:
      back: null
    depends_on:
      db:
        condition: service_started
        required: true
networks:
  audit:
    name: shop_audit
  back:
    name: shop_back
  default:
    name: shop_default
  offsite:
    name: shop_offsite
  unused:
    name: shop_unused
volumes:
  data:
    name: shop_data
  reports:
    name: shop_reports
