name: ports
services:
    dns:
        image: x
        networks:
            default: null
        ports:
            - mode: ingress
              target: 53
              published: "53"
              protocol: tcp
            - mode: ingress
              target: 53
              published: "53"
              protocol: udp
            - mode: ingress
              target: 80
              published: "8053"
              protocol: tcp
    fixed:
        image: x
        networks:
            default: null
        ports:
            - mode: ingress
              target: 80
              published: "8080"
              protocol: tcp
            - mode: ingress
              host_ip: 127.0.0.1
              target: 81
              published: "8081"
              protocol: udp
            - mode: ingress
              target: 9000
              published: "9000"
              protocol: tcp
            - mode: ingress
              target: 9001
              published: "9001"
              protocol: tcp
            - name: web
              mode: host
              target: 82
              published: "8082"
              protocol: tcp
    picked:
        image: x
        labels:
            stellar.io/publish: private:5432:5432
        networks:
            default: null
        ports:
            - mode: ingress
              target: 80
              protocol: tcp
            - mode: ingress
              target: 81
              protocol: udp
            - mode: ingress
              host_ip: 127.0.0.1
              target: 82
              protocol: tcp
            - mode: ingress
              target: 1000
              protocol: tcp
            - mode: ingress
              target: 1001
              protocol: tcp
            - mode: ingress
              target: 1002
              protocol: tcp
            - mode: ingress
              target: 998
              protocol: tcp
            - mode: ingress
              target: 999
              protocol: tcp
            - mode: ingress
              target: 83
              published: 8000-8010
              protocol: tcp
            - mode: ingress
              target: 84
              published: "0"
              protocol: tcp
networks:
    default:
        name: ports_default
