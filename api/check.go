package api

import "time"

// Severities of a CheckFinding.
const (
	// SeverityError: packets of containers are lost now, or will be.
	SeverityError = "error"
	// SeverityWarning: containers have their packets; something is not as it should be.
	SeverityWarning = "warning"
)

// CheckFinding is one cause that a host check has found.
type CheckFinding struct {
	Node     string `json:"node"`
	Code     string `json:"code"` // a stable word: package check lists them
	Severity string `json:"severity"`
	Subject  string `json:"subject"` // an interface, a range, a node, a container
	Message  string `json:"message"` // what was seen
	Mend     string `json:"mend"`    // what to type
	// Caveat belongs to Mend.
	Caveat Caveat `json:"caveat,omitzero"`
	// Origin identifies the fault from which the subject suffers, such as a firewall's chain or an external service. It is
	// set only where several subjects can share a fault.
	Origin string `json:"origin,omitempty"`
	// Affected has the names of the containers, ports or routes that the finding covers, separated by commas. It is empty
	// for a finding that covers only its subject.
	Affected string `json:"affected,omitempty"`
}

// Caveat says how long a fix lasts, and what it does beyond its cause. The zero value means that the fix lasts and does
// nothing else.
type Caveat struct {
	Until  string `json:"until,omitempty"`  // the event that undoes the fix, such as "a reboot"
	Keep   string `json:"keep,omitempty"`   // the edit that makes the fix outlast that event
	Effect string `json:"effect,omitempty"` // what else the fix opens, stops or leaves behind
}

// CheckedNode is a node that was to check itself.
type CheckedNode struct {
	Node  string `json:"node"`
	Error string `json:"error,omitempty"` // why it could not be asked
}

// CheckReport is the outcome of a host check, the root causes first.
type CheckReport struct {
	Node  string         `json:"node"`
	Time  time.Time      `json:"time"`
	Items []CheckFinding `json:"items"`
	Nodes []CheckedNode  `json:"nodes"`
	// Notes say what could not be learned, and so is not judged.
	Notes []string `json:"notes"`
	// Unprobed repeats the notes that say which probes were not sent.
	Unprobed []string `json:"unprobed,omitempty"`
	// Limits repeats the notes about what a check never covers. A healthy cluster has such notes too.
	Limits []string `json:"limits,omitempty"`
	// Advice names precautions that are missing. It is no finding.
	Advice []string `json:"advice,omitempty"`
}
