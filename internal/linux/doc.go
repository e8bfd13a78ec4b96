// Package linux groups the packages that wrap kernel and host interfaces, such as netlink, nftables, namespaces, procfs
// and resolv.conf. They may import internal/base, and know nothing about nodes, leases or networks.
//
// This package has no code, and its subpackages run mostly in the agent. Start reading at package nlx.
package linux
