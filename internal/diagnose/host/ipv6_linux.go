package host

// ForwardsIPv6 reports whether the calling thread's network namespace forwards IPv6 packets that arrive on the
// interface. Unlike in IPv4, the interface's own "forwarding" sysctl does not control this.
func ForwardsIPv6(ifname string) (on, known bool) {
	all, known := Sysctl("ipv6/conf/all/forwarding")
	forced, _ := Sysctl("ipv6/conf/" + ifname + "/force_forwarding") // since Linux 6.17
	return known && all != "0" || forced == "1", known
}
