package cluster

// AddressArrived reports whether the node is about to restart because the host has got its first address.
func (m *Member) AddressArrived() bool { return m.discovery.AddressArrived() }
