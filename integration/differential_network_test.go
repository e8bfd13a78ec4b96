//go:build release

package integration

import (
	"fmt"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const networkKeysFile = `
services:
  front:
    image: app
    environment: {WHO: front}
    hostname: www
    domainname: example.test
    networks: {public: {aliases: [site]}}
    ports: ["8080:80", "127.0.0.1:8081:80", {target: 80, published: "8082"}, "0.0.0.0:50000-50019:50000-50019/udp", "8083:80/udp"]
    extra_hosts: ["host.docker.internal:host-gateway", "printer=192.0.2.77"]
    expose: [81]
  both:
    image: app
    environment: {WHO: both}
    networks: {public: {priority: 1}, private: {aliases: [inner]}}
    links: ["back:database"]
    dns_search: [corp.test]
    dns_opt: ["timeout:1"]
  back:
    image: app
    container_name: the_db
    environment: {WHO: back}
    networks: {private: {ipv4_address: 10.5.0.10, mac_address: "02:00:00:00:00:42"}}
  fixed: {image: app, environment: {WHO: fixed}, networks: {shared: {ipv4_address: 10.6.0.254}}}
  guest: {image: app, networks: [shared]}
  hostnet: {image: app, network_mode: host, command: [httpd, -f, -p, "7000", -h, /www], stop_signal: SIGKILL}
  offline: {image: app, network_mode: none}
  lan: {image: app, networks: [lan], profiles: [lan]}
networks:
  public: {}
  private: {internal: true, ipam: {config: [{subnet: 10.5.0.0/24, gateway: 10.5.0.1, ip_range: 10.5.0.128/25}]}}
  shared: {external: true}
  lan: {driver: macvlan, driver_opts: {parent: eth0}, ipam: {config: [{subnet: 192.0.2.0/24, gateway: 192.0.2.254}]}}
`

// TestDifferentialNetworks: the network keys of the Compose specification.
func TestDifferentialNetworks(t *testing.T) {
	t.Parallel()
	differential(t, networkKeysFile, []testx.Image{appImage(t, "v1")}, func(s *engineSide) {
		if s.daemon != nil {
			s.nerd("network", "create", "--subnet", "10.6.0.0/24", "shared")
		} else {
			s.cli("network", "create", "--subnet", "10.6.0.0/24", "shared")
		}
		s.must("up -d guest")
		guest := s.sh("p-guest-1", "hostname -i")
		s.must("up -d")
		s.answers("p-guest-1", fetches("fixed", "10.6.0.254", "front", guest), "fixed fixed - v1")
		s.answers("p-front-1", fetches("both", "p-both-1", "site", "www", "inner", "back", "10.5.0.10"), "both both front front - - -")
		s.answers("p-both-1", fetches("site", "www", "back", "the_db", "database", "10.5.0.10", "fixed"), "front front back back back back -")
		s.answers("the_db", fetches("inner", "both", "front", "database"), "both both - -")
		s.answers("p-front-1", fetches("host.docker.internal:7000", "host.docker.internal:8080", "192.0.2.1:8082"), "v1 front front")
		s.answers("p-front-1", "grep printer /etc/hosts | awk '{print $1}'", "192.0.2.77")
		s.answers("p-both-1", "grep -c 'corp.test\\|timeout:1' /etc/resolv.conf", "2")
		s.answers("the_db", "cat /sys/class/net/eth0/address; ip -4 -o addr show eth0 | awk '{print $4}'", "02:00:00:00:00:42\n10.5.0.10/24")
		s.answers("p-offline-1", "ip -4 -o addr | awk '{print $2}'", "lo")
		const out = "ping -c1 -W2 192.0.2.254 >/dev/null 2>&1; echo $?"
		s.answers("p-both-1", out, "0")
		s.answers("the_db", out, "1")
		s.shows("8080/", "front")
		s.shows("8082/", "front")
		s.is("a port at 127.0.0.1 from outside", s.get("8081/"), "")
		s.serves(s.host, "127.0.0.1:8081", "front")
		s.is("a port of a range", s.must("port --protocol udp front 50019").stdout, "0.0.0.0:50019\n")

		s.answers("p-both-1", fetches("front.p_public", "www.example.test"), s.listed("`SERVICE.NETWORK`", "front -", "- -"))
		s.answers("the_db", "ip route | grep -q 'via 10.5.0.1 '; ping -c1 -W1 10.5.0.1 >/dev/null; echo $?", s.listed("the gateway", "0", "1"))
		s.answers("p-front-1", "grep -c 'nameserver 127.0.0.11' /etc/resolv.conf", s.listed("`/etc/resolv.conf`", "1", "0"))
		s.answers("p-front-1", "hostname", "www")
		s.answers("p-guest-1", "hostname | grep -c guest", s.listed("the host name", "0", "1"))
		s.answers("p-both-1", "arping -c1 -w1 -I eth0 $(ping -c1 front | awk -F'[()]' '{print $2; exit}') >/dev/null || arping -c1 -w1 -I eth1 $(ping -c1 front | awk -F'[()]' '{print $2; exit}') >/dev/null; echo $?",
			s.listed("broadcast", "0", "1"))

		s.is("macvlan", fmt.Sprint(s.run("", "up", "-d", "lan").code), s.listed("macvlan", "0", "2"))
		s.edit(`"8080:80",`, `"192.0.2.99:8080:80",`)
		s.is("a port at an address of another host", fmt.Sprint(s.run("", "up", "-d", "front").code != 0), "true")
	})
}

const serversFile = `
services:
  dns:
    image: dnsmasq
    networks: {default: {ipv4_address: 10.5.0.53}}
    ports: ["5353:53/udp", "67:53/udp"]
  client: {image: app, dns: [10.5.0.53], depends_on: [dns]}
  web: {image: app, deploy: {replicas: 2}, command: [sh, -c, "hostname -i >/www/index.html; exec httpd -f -h /www"], stop_signal: SIGKILL}
  balancer: {image: haproxy, ports: ["8080:80"], volumes: ["./haproxy.cfg:/etc/haproxy.cfg"], stop_signal: SIGKILL}
networks: {default: {ipam: {config: [{subnet: 10.5.0.0/24}]}}}
`

const balancerConf = `defaults
  mode http
  timeout connect 500ms
  timeout client 5s
  timeout server 5s
resolvers docker
  nameserver embedded 127.0.0.11:53
  hold valid 1s
listen web
  bind :80
  balance roundrobin
  server-template web 5 web:80 check inter 500ms resolvers docker resolve-prefer ipv4 init-addr none
`

// TestDifferentialServers: dnsmasq serves only its local subnet and forwards to 127.0.0.11; HAProxy follows the replicas.
func TestDifferentialServers(t *testing.T) {
	t.Parallel()
	images := []testx.Image{
		appImage(t, "v1"), programImage(t, "docker.io/library/haproxy:latest", "haproxy", "-f", "/etc/haproxy.cfg"),
		programImage(t, "docker.io/library/dnsmasq:latest", "dnsmasq", "-k", "-u", "root", "-g", "root", "--pid-file=", "--local-service", "--no-resolv",
			"--server=127.0.0.11", "--address=/nas.home.test/192.0.2.9"),
	}
	differential(t, serversFile, images, func(s *engineSide) {
		s.write("haproxy.cfg", balancerConf)
		s.must("up -d")
		s.answers("p-client-1", "nslookup -type=a nas.home.test. dns | grep -c 192.0.2.9", "1")
		s.answers("p-client-1", "nslookup -type=a web. dns | grep -c '^Name'", "2")
		s.answers("p-client-1", "nslookup -type=a dns. 127.0.0.11 | grep -c 10.5.0.53", "1")
		backends := func() string {
			seen := map[string]bool{}
			for range 6 {
				seen[s.get("8080/")] = true
			}
			return fmt.Sprint(len(seen), seen[""])
		}
		s.sees("HAProxy's backends", "2 false", backends)
		s.must("up -d --scale web=3")
		s.sees("HAProxy's backends", "3 false", backends)
		s.must("up -d --scale web=1")
		s.sees("HAProxy's backends", "1 false", backends)
	})
}

const sidecarFile = `
services:
  vpn:
    image: vpn
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    ports: ["8080:80"]
    environment: {EDITION: first}
  app: {image: app, restart: unless-stopped, network_mode: "service:vpn", environment: {WHO: app}}
  peer: {image: app, restart: unless-stopped, environment: {WHO: peer}}
  proxy: {image: nginx, restart: unless-stopped, ports: ["8081:80"], volumes: ["./site.conf:/etc/site.conf"]}
`

// vpnScript starts as VPN containers do. It finds the gateway and the local subnet, routes the LAN by the
// gateway and all else into a tunnel, and drops what leaves by eth0 for any other place.
const vpnScript = `#!/bin/sh -e
trap 'exit 0' TERM
gateway=$(ip route | awk '$1 == "default" {print $3}')
subnet=$(ip route | awk '$1 ~ "/" && !/ via / {print $1; exit}')
[ -n "$subnet" ]
ip route add 192.0.2.0/24 via "$gateway"
ip link add name tunnel type veth
ip link set tunnel up
ip route replace default dev tunnel
nft "add table inet vpn; add chain inet vpn output { type filter hook output priority 0; policy drop; };
  add rule inet vpn output oif lo accept; add rule inet vpn output ct state established accept; add rule inet vpn output ip daddr $subnet accept"
touch /tmp/$EDITION
sleep infinity & wait
`

// TestDifferentialSidecar: a service behind a VPN container with its own routes and firewall, through crashes, updates and a reboot.
func TestDifferentialSidecar(t *testing.T) {
	t.Parallel()
	vpn := withFile(imageWith(t, "docker.io/library/vpn:latest", "nft"), "bin/vpn", vpnScript)
	vpn.Args = []string{"/bin/vpn"}
	nginx := withFile(programImage(t, "docker.io/library/nginx:latest", "nginx", "-e", "stderr", "-c", "/etc/nginx.conf"), "etc/nginx.conf", nginxMain)
	newVPN := withFile(vpn, "etc/release", "2")
	differential(t, sidecarFile, []testx.Image{appImage(t, "v1"), vpn, nginx}, func(s *engineSide) {
		s.write("site.conf", "server { listen 80; location / { proxy_pass http://vpn; } }")
		works := func() {
			s.t.Helper()
			s.answers("p-vpn-1", "test -e /tmp/$EDITION && nft list tables | grep -c vpn", "1")
			s.shows("8080/", "app")
			s.shows("8081/", "app")
			s.answers("p-app-1", "timeout 2 wget -qO- http://$(nslookup -type=a peer. 127.0.0.11 | awk '/^Address: /{print $2}')", "peer")
			s.is("the way out beside the tunnel", s.sh("p-app-1", "ping -c1 -W1 192.0.2.254 >/dev/null 2>&1; echo $?"), "1")
			s.changes()
		}
		s.must("up -d app")
		s.must("up -d")
		works()
		s.answers("p-app-1", fetches("peer"), s.listed("`/etc/resolv.conf`", "peer", "-"))
		s.edit("EDITION: first", "EDITION: second")
		s.must("up -d")
		works()
		s.load(newVPN)
		s.must("up -d")
		works()
		s.must("restart vpn")
		works()
		s.crash("p-app-1")
		works()
		s.reboot()
		if s.daemon != nil { // dockerd gives up on the app if it tries that before the VPN: moby/moby#11777
			s.docker("start", "p-vpn-1")
			s.docker("start", "p-app-1")
		}
		works()
		s.crash("p-vpn-1")
		s.shows("8080/", s.listed("a sidecar after a crash", "", "app"))
		s.run("", "restart", "app")
		works()
		s.must("stop app")
		s.must("down")
	})
}
