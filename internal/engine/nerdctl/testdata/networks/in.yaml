name: shop
services:
    "123":
        image: x
        networks:
            My_Net: null
            shared: null
    app:
        external_links:
            - other_cache_1:cache
        links:
            - db:database
            - db
        dns:
            - 192.0.2.53
            - 192.0.2.54
        image: x
        labels:
            stellar.io/aliases: backend
            stellar.io/links: a:b
            stellar.io/ready: tcp:80
        networks:
            back:
                ipv4_address: 10.5.0.10
                mac_address: "02:00:00:00:00:02"
            front:
                aliases:
                    - api
        depends_on:
            db:
                condition: service_started
                restart: true
                required: true
    db:
        container_name: the-db
        image: x
        labels:
            stellar.io/strict: "false"
        networks:
            back: null
    plain.1:
        image: x
        labels:
            stellar.io/network: true,staging
        networks:
            default: null
    proxy:
        image: x
        mac_address: "02:00:00:00:00:01"
        networks:
            cni: null
            edge:
                gw_priority: 1
                interface_name: wan
            front:
                aliases:
                    - www
                    - shop.example.com
                priority: 10
        depends_on:
            app:
                condition: service_started
                required: true
networks:
    My_Net:
        name: shop_My_Net
    back:
        name: shop_back
        ipam:
            config:
                - subnet: 10.5.0.0/24
                  gateway: 10.5.0.254
                  ip_range: 10.5.0.128/25
        internal: true
    cni:
        name: stellar
        external: true
    default:
        name: shop_default
    edge:
        name: traefik_default
        external: true
    front:
        name: shop_front
    shared:
        name: shared
    unused:
        name: shop_unused
        driver: macvlan
