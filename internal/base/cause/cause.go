// Package cause declares each cause that `stellar status`, `stellar check` and `stellar trace` can name: its code, and
// its properties in the table Kinds. The package also has the internal form of a finding, and the fixes that several
// commands print. docs/troubleshooting.md explains each code.
package cause

import "strings"

// Finding is a cause that another part has found.
type Finding struct {
	Code, Subject, Message, Mend string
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
