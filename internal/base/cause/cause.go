// Package cause declares each cause that `stellar status`, `stellar check` and `stellar trace` can name: its code, and
// its properties in the table Kinds. The package also has the internal form of a finding, and the fixes that several
// commands print. docs/causes.md is generated from the table.
package cause

import "strings"

// Severity says how much a finding matters.
type Severity int

// The severities of findings.
const (
	Error   Severity = iota // Traffic fails now, or will fail.
	Warning                 // Traffic passes, but something is not as it should be.
	Note                    // The cause may be harmless.
)

// Finding is the internal form of a problem that a component has found. The zero value means that nothing is wrong.
// The saved plan of the exits contains findings, so their JSON form must stay readable.
type Finding struct {
	Code, Subject, Message, Mend string
	Severity                     Severity `json:",omitempty"`
	// NeedsServer is true if Mend changes the cluster's settings, and does not say on which node to type it.
	NeedsServer bool `json:",omitempty"`
	// Caveat belongs to Mend.
	Caveat Caveat `json:",omitzero"`
}

// WithFix returns the finding with the fix as its Mend and Caveat.
func (f Finding) WithFix(fix Fix) Finding {
	f.Mend, f.Caveat = fix.Text, fix.Caveat
	return f
}

// Fix returns the finding's Mend and Caveat.
func (f Finding) Fix() Fix { return Fix{Text: f.Mend, Caveat: f.Caveat} }

// Sysctl is the name of an interface's IPv4 setting for sysctl(8), which writes a dot in the
// interface's name as a slash.
func Sysctl(ifname, key string) string {
	return "net.ipv4.conf." + strings.ReplaceAll(ifname, ".", "/") + "." + key
}
