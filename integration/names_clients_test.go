package integration

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// namingClient is one way to start a container.
type namingClient struct {
	name    string
	network string   // of Stellar
	flags   []string // of nerdctl run; nil: ctr
	foreign bool     // it also joins a bridge of nerdctl
}

var namingClients = []namingClient{
	{name: "ctr", network: "default"},
	{name: "label", network: "default", flags: []string{"--net", "none", "-l", "stellar.io/network=true"}},
	{name: "cni", network: "default", flags: []string{"--net", "stellar"}},
	{name: "beside", network: "default", flags: []string{"--net", "bridge", "-l", "stellar.io/network=true"}, foreign: true},
	{name: "named", network: "front", flags: []string{"--net", "front"}},
	{name: "named-beside", network: "front", flags: []string{"--net", "front", "--net", "bridge"}, foreign: true},
}

// namingOption is what a user adds. In flags and names, % stands for the container's name.
type namingOption struct {
	name   string
	client string // the name of the namingClient with which the option is tested
	flags  []string
	toml   string   // nerdctl.toml
	names  []string // besides the container's name
	// fullName is what `hostname -f` prints and a reverse lookup answers, without the network's domain; "": the name
	fullName string
	conf     []string // in resolv.conf, besides Stellar's name server
	hosts    string   // in hosts
	ownDNS   bool     // Stellar's name server is not in resolv.conf
	sidecar  bool     // the files are those of a second container in its network namespace
	old      bool     // nerdctl has not recorded its DNS flags
	change   func(b *node, name string) (add, remove string)
}

var namingOptions = []namingOption{
	{name: "plain", client: "ctr"},
	{name: "hostname", client: "named-beside", flags: []string{"--hostname", "%-host"}, names: []string{"%-host"}, fullName: "%-host"},
	{name: "labels", client: "named", flags: []string{"--label", "stellar.io/hostname=%-label", "--label", "stellar.io/service=%-service", "--label", "stellar.io/aliases=%-a,%-b"},
		names: []string{"%-label", "%-service", "%-a", "%-b"}, fullName: "%-label"},
	{name: "search", client: "beside", flags: []string{"--dns-search", "corp.test", "--dns-option", "timeout:1"}, conf: []string{" stellar.internal corp.test", " timeout:1"}},
	{name: "toml", client: "cni", toml: "dns_search = [\"corp.test\"]\ndns_opts = [\"ndots:2\"]\n", conf: []string{" stellar.internal corp.test", "options ndots:2\n"}},
	{name: "dns", client: "label", flags: []string{"--dns", "192.0.2.9"}, conf: []string{"nameserver 192.0.2.9\n"}, ownDNS: true},
	{name: "add-host", client: "cni", flags: []string{"--add-host", "extra:192.0.2.8"}, hosts: " extra\n"},
	{name: "sidecar", client: "named-beside", flags: []string{"--dns-search", "corp.test"}, conf: []string{" corp.test"}, sidecar: true},
	{name: "old", client: "named", flags: []string{"--dns-search", "corp.test"}, conf: []string{" stellar.internal corp.test"}, old: true},
	{name: "rename", client: "beside", change: func(b *node, name string) (add, remove string) {
		b.nerd("rename", name, name+"-new")
		return name + "-new", name
	}},
	{name: "relabel", client: "cni", flags: []string{"--label", "stellar.io/hostname=%-old"}, names: []string{"%-old"}, fullName: "%-old",
		change: func(b *node, name string) (add, remove string) {
			b.setLabel(b.idOf(name), "stellar.io/hostname="+name+"-new")
			return name + "-new", name + "-old"
		}},
}

// TestNamesOfClients starts a container with each option by one of the clients, and checks its names and files.
func TestNamesOfClients(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, nodeOptions{})
	b.cli("network", "create", "front")
	b.stellar("cni", "install")
	b.stellar("cni", "install", "--network", "front")
	askers := map[string]*asker{}
	for network, cni := range map[string]string{"default": "stellar", "front": "front"} {
		b.sleeper("peer-"+network, "--net", cni)
		askers[network] = b.asker("peer-" + network)
	}
	for _, o := range namingOptions {
		c := namingClients[slices.IndexFunc(namingClients, func(c namingClient) bool { return c.name == o.client })]
		name := c.name + "-" + o.name
		t.Logf("%s", name)
		b.startNamed(c, o, name)
		address := b.awaitNamed(name)
		peer := askers[c.network]
		for _, n := range append(expand(o.names, name), name) {
			peer.becomes(n, address)
			peer.becomes(n+"."+c.network+".stellar.internal", address)
			peer.becomes(n+"."+strings.Replace(c.network, "default", "stellar", 1), address)
		}
		b.eventually(name+" has its files", func() error { return b.checkFiles(c, o, name) })
		peer.reverseBecomes(address, fullNameOf(c, o, name))
		if c.network != "default" && c.foreign {
			b.asker(name).becomes(name, address)
		}
		if o.change != nil {
			add, remove := o.change(b, name)
			peer.becomes(add, address)
			peer.becomes(remove + "." + c.network + ".stellar.internal")
		}
	}
	checkResolvNerdctl(t, b)
}

func fullNameOf(c namingClient, o namingOption, name string) string {
	return strings.ReplaceAll(cmp.Or(o.fullName, "%"), "%", name) + "." + c.network + ".stellar.internal"
}

func expand(list []string, name string) (out []string) {
	for _, s := range list {
		out = append(out, strings.ReplaceAll(s, "%", name))
	}
	return out
}

func (b *node) sleeper(name string, flags ...string) {
	b.t.Helper()
	b.nerd(slices.Concat([]string{"run", "-d", "--pull=never", "--name", name}, flags, []string{testx.BusyboxName, "/bin/sleep", "infinity"})...)
}

func (b *node) idOf(name string) string {
	b.t.Helper()
	return strings.TrimSpace(b.nerd("inspect", "-f", "{{.ID}}", name))
}

func (b *node) setLabel(id, label string) {
	b.t.Helper()
	if _, err := b.containerd.Ctr("containers", "label", id, label); err != nil {
		b.t.Fatal(err)
	}
}

func (b *node) startNamed(c namingClient, o namingOption, name string) {
	b.t.Helper()
	flags := slices.Concat(c.flags, expand(o.flags, name))
	switch {
	case c.flags == nil:
		b.runContainer(testx.Run{ID: name, Image: testx.BusyboxName, Labels: networked(), Flags: flags, Args: []string{"/bin/sleep", "infinity"}})
	case o.old:
		b.nerd(slices.Concat([]string{"create", "--pull=never", "--name", name}, flags, []string{testx.BusyboxName, "/bin/sleep", "infinity"})...)
		b.setLabel(b.idOf(name), "nerdctl/dns=")
		b.nerd("start", name)
	case o.toml != "":
		usual := b.env
		toml := b.mustRunProgram("sh", "-c", `cat "$NERDCTL_TOML"`) + o.toml
		b.env = append(slices.Clone(usual), "NERDCTL_TOML="+writeConfig(b.t, toml))
		b.sleeper(name, flags...)
		b.env = usual
	default:
		b.sleeper(name, flags...)
	}
	if o.sidecar {
		b.sleeper(name+"-sidecar", "--network", "container:"+name)
	}
}

// inspected is a part of `stellar endpoint inspect`.
type inspected struct {
	State, Address, ResolvConf string
	PID                        int
}

func (n *node) inspect(name string) (d inspected, err error) {
	out, err := n.run("endpoint", "inspect", name, "-o", "json")
	if err != nil {
		return d, err
	}
	return d, json.Unmarshal([]byte(out), &d)
}

// awaitNamed waits until the container is attached, and returns its address.
func (b *node) awaitNamed(name string) (address string) {
	b.t.Helper()
	b.eventually(name+" is attached", func() error {
		d, err := b.inspect(name)
		address = d.Address
		if err == nil && d.State != "attached" {
			err = errors.New("it is " + d.State)
		}
		return err
	})
	return address
}

func (b *node) checkFiles(c namingClient, o namingOption, name string) error {
	d, err := b.inspect(name)
	if err != nil {
		return err
	}
	if o.sidecar {
		d.PID = b.nerdctlPID(name + "-sidecar")
	}
	etc := "/proc/" + strconv.Itoa(d.PID) + "/root/etc/"
	conf, confErr := os.ReadFile(etc + "resolv.conf")
	hosts, hostsErr := os.ReadFile(etc + "hosts")
	errs := []error{confErr, hostsErr}
	expect := func(file []byte, text string, want bool) {
		if strings.Contains(string(file), text) != want {
			errs = append(errs, fmt.Errorf("%q is present: %t, in\n%s", text, !want, file))
		}
	}
	expect(conf, "nameserver "+gatewayOf(b.mode)+"\nsearch "+c.network+".stellar.internal", !o.ownDNS)
	for _, text := range o.conf {
		expect(conf, text, true)
	}
	expect(hosts, o.hosts, true)
	if live := c.foreign || o.ownDNS && c.name != "label"; live {
		expect(hosts, "# stellar", false)
	} else {
		expect(hosts, " "+name+" ", true)
		expect(hosts, "\n"+d.Address+" "+fullNameOf(c, o, name)+" ", true)
		expect(hosts, "peer-", false)
	}
	if (d.ResolvConf == "own") != o.ownDNS || (d.ResolvConf == "stellar") == o.ownDNS {
		errs = append(errs, fmt.Errorf("inspect says that resolv.conf is %q", d.ResolvConf))
	}
	return errors.Join(errs...)
}
