// Package linux groups the kernel and host interfaces: netlink, nftables, namespaces, procfs,
// resolv.conf. Its packages may know base. They know no nodes, leases or networks.
package linux
