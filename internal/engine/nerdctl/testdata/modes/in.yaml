name: modes
services:
    behind-named:
        image: x
        network_mode: service:named
        depends_on:
            named:
                condition: service_started
                restart: true
                required: true
    behind-vpn:
        image: x
        network_mode: service:vpn
        restart: always
        depends_on:
            vpn:
                condition: service_started
                restart: true
                required: true
    beside:
        image: x
        networks:
            bridge: null
            default: null
        ports:
            - mode: ingress
              target: 80
              protocol: tcp
    by-network:
        image: x
        networks:
            host: null
    host:
        image: x
        network_mode: host
        ports:
            - mode: ingress
              target: 80
              published: "80"
              protocol: tcp
    named:
        container_name: gateway
        image: x
        networks:
            default: null
    own:
        image: x
        labels:
            stellar.io/network: "true"
        network_mode: none
    vpn:
        image: x
        networks:
            default: null
networks:
    bridge:
        name: bridge
        external: true
    default:
        name: modes_default
    host:
        name: host
        external: true
