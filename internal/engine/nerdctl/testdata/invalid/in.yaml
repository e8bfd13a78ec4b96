name: bad
services:
    a:
        image: x
        networks:
            default:
                ipv4_address: 10.9.0.2
        ports:
            - mode: ingress
              target: 22
              published: "22"
              protocol: tcp
            - mode: ingress
              target: 80
              published: "8080"
              protocol: tcp
    b:
        image: x
        labels:
            Stellar.io/IP: 10.0.0.9
            stellar.io/aliasses: x
            stellar.io/network: "False"
        mac_address: ${X}
        networks:
            twin: null
        ports:
            - mode: ingress
              host_ip: 127.0.0.1
              target: 80
              published: "8080"
              protocol: tcp
    c:
        image: x
        networks:
            host: null
            pools: null
networks:
    default:
        name: bad_default
    host:
        name: host
        external: true
    pools:
        name: bad_pools
        ipam:
            config:
                - subnet: nonsense
                - subnet: 10.5.0.0/24
                  gateway: 10.6.0.1
                  ip_range: 10.0.0.0/8
    twin:
        name: bad-default
