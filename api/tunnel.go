package api

// CheckEncryption is the name of the status check for encrypt=always. Its state is Err while a peer is unreachable
// through the tunnel. The node still attaches containers in that state.
const CheckEncryption = "encryption"

// TunnelProbe is the result of trying the tunnel between two nodes.
type TunnelProbe struct {
	Node string `json:"node"`
	Peer string `json:"peer"`
	// Problem says why the two nodes could not communicate under encrypt=always. It is empty if their tunnel works.
	Problem string `json:"problem,omitempty"`
}

// TunnelReport predicts which nodes could communicate under encrypt=always.
type TunnelReport struct {
	Pairs  []TunnelProbe `json:"pairs"`
	Silent []SilentNode  `json:"silent"` // members that could not be asked
}
