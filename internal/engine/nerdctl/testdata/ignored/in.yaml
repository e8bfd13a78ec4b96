name: ignored
services:
    db:
        image: x
        networks:
            b: null
        ports:
            - mode: ingress
              target: 5432
              published: "5432"
              protocol: tcp
    web:
        links:
            - db:bad name
        image: x
        networks:
            a:
                aliases:
                    - '*.example.com'
                    - x,y
                    - $HOME
                    - good
                driver_opts:
                    k: v
                ipv6_address: fd00::2
                link_local_ips:
                    - 169.254.1.2
            b:
                interface_name: lan
        depends_on:
            db:
                condition: service_started
                restart: true
                required: true
        ports:
            - mode: ingress
              host_ip: ::1
              target: 80
              published: "8080"
              protocol: tcp
            - mode: ingress
              target: 9000
              published: "9000"
              protocol: sctp
            - mode: ingress
              target: 80
              published: "8080"
              protocol: tcp
networks:
    a:
        name: ignored_a
        driver: overlay
        driver_opts:
            com.docker.network.bridge.name: br0
            com.docker.network.driver.mtu: "1400"
        ipam:
            driver: other
            config:
                - subnet: fd00::/64
                - subnet: 10.5.0.1/24
                  aux_addresses:
                    router: 10.5.0.9
                - subnet: 10.6.0.0/24
            options:
                k: v
        labels:
            team: a
        enable_ipv6: true
    b:
        name: ignored_b
        driver: bridge
        ipam:
            driver: default
        internal: true
        attachable: true
