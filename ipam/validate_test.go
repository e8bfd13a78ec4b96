package ipam

import (
	"errors"
	"strings"
	"testing"
)

// TestRefusalNamesTheCause checks that the refusal of a text or name gives the field, the value and the rule.
func TestRefusalNamesTheCause(t *testing.T) {
	t.Parallel()
	const wordRule, nameRule = "use only visible ASCII characters", "use letters, digits"
	register := func(change func(*RegisterNode)) error {
		c := registerCmd(1)
		change(&c)
		return c.validate()
	}
	listen := ListenPort{Node: "alpha", Protocol: ProtocolTCP, Port: 80, Count: 1}
	for _, tt := range []struct {
		field, rule string
		err         error
	}{
		{"host name", wordRule, BindLease{Owner: owner("web"), Hostname: "Büro"}.Validate()},
		{"container id", wordRule, owner("Büro").validate()},
		{"containerd namespace", wordRule, Owner{Kind: OwnerContainer, ID: "web", Namespace: "Büro", Interface: "eth0"}.validate()},
		{"interface name", wordRule, Owner{Kind: OwnerContainer, ID: "web", Interface: "Büro"}.validate()},
		{"containerd namespace", wordRule, checkNamespaces("Büro default")},
		{"containerd namespace", wordRule, UpProject{Namespace: "Büro"}.validate()},
		{"node name", nameRule, register(func(c *RegisterNode) { c.Name = "Büro" })},
		{"machine id", wordRule, register(func(c *RegisterNode) { c.MachineID = "Büro" })},
		{"node address", wordRule, register(func(c *RegisterNode) { c.Address = "Büro" })},
		{"node address", wordRule, UpdateNode{Address: "Büro"}.validate()},
		{"version", "use only printable ASCII characters", UpdateNode{Version: "Büro"}.validate()},
		{"node name", nameRule, checkExitNode("Büro")},
		{"node name", nameRule, ListenPort{Node: "Büro"}.validate()},
		{"target", wordRule, PortForward{ListenPort: listen, Network: DefaultNetwork, Target: "Büro", TargetPort: 80}.validate()},
		{"project name", wordRule, NameOwner{Node: "alpha", Project: "Büro", Service: "web"}.validate()},
		{"client name", nameRule, AddClient{Client: Client{Name: "Büro"}}.validate()},
		{"network name", "lower-case letters", Grant{From: "Büro", To: DefaultNetwork}.validate()},
		{"service name", wordRule, Service{Name: "Büro"}.validate()},
		{"list of aliases", wordRule, LeaseNames{Aliases: "Büro"}.validate()},
		{"record name", wordRule, checkRecord("Büro", "192.0.2.1")},
		{"record value", "use only printable ASCII characters", checkRecord("printer", "Büro")},
	} {
		if tt.err == nil || !strings.Contains(tt.err.Error(), tt.field+` "Büro"`) || !strings.Contains(tt.err.Error(), tt.rule) {
			t.Errorf("%s: got %v, want the field, the value and %q", tt.field, tt.err, tt.rule)
		}
	}
	err := ReserveAddress{Reason: "a\nb"}.validate()
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), `reason "a\nb" has the control character U+000A`) {
		t.Errorf("a reason of two lines: %v", err)
	}
}
