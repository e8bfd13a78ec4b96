package api

// CheckEncryption names the status check that exists while the cluster has encrypt=always. It
// is Err while a peer is cut off, which does not keep the node from attaching containers.
const CheckEncryption = "encryption"

// TunnelProbe is the result of trying the tunnel between two nodes.
type TunnelProbe struct {
	Node string `json:"node"`
	Peer string `json:"peer"`
	// Problem says why encrypt=always would cut the pair off; empty: it would not.
	Problem string `json:"problem,omitempty"`
}

// TunnelReport says what encrypt=always would do.
type TunnelReport struct {
	Pairs  []TunnelProbe `json:"pairs"`
	Silent []SilentNode  `json:"silent"` // members that could not be asked
}
