//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// hostRecord is a snapshot of a Docker host for before-and-after comparisons. It maps a path such as "container
// shop-db-1 HostConfig.Binds.0" to the value at that path.
type hostRecord map[string]string

// add stores each leaf of a JSON value under its path. Empty values are skipped, because Docker uses null, {} and ""
// interchangeably.
func (r hostRecord) add(path string, value json.RawMessage) {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	switch {
	case json.Unmarshal(value, &object) == nil:
		for key, field := range object {
			r.add(path+key+".", field)
		}
	case json.Unmarshal(value, &list) == nil:
		if strings.HasSuffix(path, "Env.") { // Compose builds the environment from a map, so its order is random.
			slices.SortFunc(list, func(a, b json.RawMessage) int { return strings.Compare(string(a), string(b)) })
		}
		for i, item := range list {
			r.add(fmt.Sprint(path, i, "."), item)
		}
	case string(value) != `""`:
		r[strings.TrimSuffix(path, ".")] = strings.Trim(string(value), `"`)
	}
}

// dockerObject holds the fields of `docker inspect` output that are needed to build a hostRecord.
type dockerObject struct {
	ID, Name   string
	ConfigOnly bool
	State      struct {
		Status string
		Pid    int
	}
	HostConfig struct {
		PortBindings map[string][]struct{ HostPort string }
	}
	NetworkSettings struct {
		Networks map[string]struct {
			IPAddress netip.Addr
			Aliases   []string
		}
	}
	raw json.RawMessage
}

func (b *node) inspectAll(kind string, listFlags ...string) (all []dockerObject) {
	b.t.Helper()
	ids := strings.Fields(b.docker(append([]string{kind, "ls", "--quiet"}, listFlags...)...))
	out := []byte(b.docker(append([]string{kind, "inspect"}, ids...)...))
	var raw []json.RawMessage
	if json.Unmarshal(out, &all) != nil || json.Unmarshal(out, &raw) != nil {
		b.t.Fatalf("docker %s inspect prints %s", kind, out)
	}
	for i := range all {
		all[i].Name, all[i].raw = strings.TrimPrefix(all[i].Name, "/"), raw[i]
	}
	return all
}

// recordSettings records `docker inspect` of all networks and containers.
func (b *node) recordSettings() hostRecord {
	b.t.Helper()
	r := hostRecord{}
	// A container that has never started may list a network by ID instead of by name. endpointKeys holds the
	// replacement pairs that turn those IDs into names.
	var endpointKeys []string
	for _, n := range b.inspectAll("network") {
		r.add("network "+n.Name+" ", n.raw)
		endpointKeys = append(endpointKeys, `"`+n.ID+`": {`, `"`+n.Name+`": {`)
	}
	for _, c := range b.inspectAll("container", "--all") {
		r.add("container "+c.Name+" ", json.RawMessage(strings.NewReplacer(endpointKeys...).Replace(string(c.raw))))
	}
	return r
}

// probeTimeout is the time in seconds after which recordBehavior takes a target for unreachable. A recording starts
// hundreds of probes at once, and on a busy machine a successful probe takes several seconds.
const probeTimeout = "10"

// recordingTime is the longest that a recording may take on a busy machine.
const recordingTime = time.Minute

// insideScript describes a container from the inside. It prints "KEY VALUE" lines for:
//   - the contents of two files that the test wrote earlier;
//   - the response of each HTTP server, given as a LABEL=HOST argument;
//   - internet access and each of Docker's network interfaces. wantStellarInterfaces checks the other interfaces.
const insideScript = `echo volume $(cat /data/mark); echo layer $(cat /mark)
for arg; do echo "reaches:${arg%=*} $(timeout ` + probeTimeout + ` wget -qO- http://${arg#*=}/ 2>/dev/null)" & done
timeout ` + probeTimeout + ` ping -c1 ` + hostResolver + ` >/dev/null 2>&1 && echo reaches:internet yes &
default=$(ip route | awk '$1 == "default" {print $5}')
ip -o -4 address | grep -v ': ethstellar' | while read -r _ dev _ address _; do
  cd /sys/class/net/$dev
  echo "interface:${address%/*} ${dev#eth[0-9]} mtu=$(cat mtu) mac=$(grep ^02:11:22 address) default=$([ $dev = "$default" ] && echo yes)" \
    "martians=$(cat /proc/sys/net/ipv4/conf/$dev/log_martians) ipv6=$(ip -o -6 address show dev $dev | grep -c fd00:)"
done; wait`

// recordBehavior returns a snapshot of each running container's marker files and network interfaces. The snapshot also
// records which containers reach each other by name and by address, and which published ports answer.
func (b *node) recordBehavior() hostRecord {
	b.t.Helper()
	r, running := hostRecord{}, b.inspectAll("container", "--filter", "status=running")
	targets := []string{"sql=sql", "host=192.0.2.1:" + hostPort}
	for _, c := range running {
		targets = append(targets, c.Name+"="+c.Name)
		for network, e := range c.NetworkSettings.Networks {
			targets = append(targets, fmt.Sprintf("%s@%s=%s", c.Name, network, e.IPAddress))
			if i := slices.IndexFunc(e.Aliases, func(a string) bool { return strings.HasPrefix(a, "alias") }); i >= 0 {
				targets = append(targets, e.Aliases[i]+"="+e.Aliases[i])
			}
		}
		for _, binding := range c.HostConfig.PortBindings["80/tcp"] {
			// A failed request is not a test failure. Its output is recorded like any other.
			out, _ := b.outside.Output("timeout", probeTimeout, "busybox", "wget", "-qO-", "http://192.0.2.1:"+binding.HostPort)
			r["container "+c.Name+" port:"+binding.HostPort] = strings.TrimSpace(out)
		}
	}
	outputs := make([]string, len(running))
	var group sync.WaitGroup
	for i, c := range running {
		// Errors are ignored: a failed script omits lines, which the later comparison reports as differences.
		group.Go(func() {
			outputs[i], _ = b.daemon.do(append([]string{"exec", c.Name, "sh", "-c", insideScript, "sh"}, targets...)...)
		})
	}
	group.Wait()
	var networkOf []string
	for _, c := range running {
		for network, e := range c.NetworkSettings.Networks {
			networkOf = append(networkOf, "interface:"+e.IPAddress.String()+" ", "interface:"+network+" ")
		}
	}
	for i, c := range running {
		for line := range strings.Lines(strings.NewReplacer(networkOf...).Replace(outputs[i])) {
			if key, value, _ := strings.Cut(strings.TrimSpace(line), " "); value != "" {
				r["container "+c.Name+" "+key] = value
			}
		}
	}
	return r
}

// allowance is a change that Stellar may cause when it converts a Docker network. Its fields are:
//   - row: the title of the table row that documents the change in docs/internals/projects.md.
//   - paths: a regular expression for the hostRecord keys whose values may change.
type allowance struct{ row, paths string }

var (
	restartAllowance = allowance{"a restart", `^container \S+ (ExecIDs|State\.(Pid|StartedAt|FinishedAt|Health\.Log)|NetworkSettings\.Sandbox|` +
		`NetworkSettings\.Networks\..*\.(EndpointID|IPAddress|GlobalIPv6Address|MacAddress|DNSNames\.\d+)$)|^network \S+ (Containers|Status)\.`}
	networkIDAllowance   = allowance{"the network's ID", `^network \S+ (Id|Created)$|^container \S+ NetworkSettings\.Networks\..*\.NetworkID$`}
	placeholderAllowance = allowance{"a placeholder network", `^network [0-9a-f]{64} `}
)

// conversionAllowances returns the differences that a conversion causes, and that remain after a revert.
func conversionAllowances() []allowance {
	return []allowance{restartAllowance, networkIDAllowance, placeholderAllowance}
}

// managedAllowances returns the differences that are allowed only while Stellar manages the network.
func managedAllowances(network string) []allowance {
	name := regexp.QuoteMeta(network)
	return []allowance{
		{"addresses", `^network ` + name + ` IPAM\.Config\.0\.|^container \S+ NetworkSettings\.Networks\.` + name + `\.(Gateway|IPPrefixLen)$`},
		{"the network's labels and bridge", `^network ` + name + ` (Options\.com\.docker\.network\.bridge\.name|Labels\.(stellar\.io/network|com\.docker\.compose\.(project|config-hash)))$`},
	}
}

// unlisted reports unexpected differences between two snapshots as an error. The allowances describe the expected
// differences. Each allowance must be documented in docs/internals/projects.md, or the test fails.
func unlisted(t testing.TB, before, after hostRecord, allowances ...allowance) error {
	t.Helper()
	manual, err := os.ReadFile("../docs/internals/projects.md")
	patterns := []string{"^$"}
	for _, a := range allowances {
		if !strings.Contains(string(manual), "\n| "+a.row+" |") {
			t.Fatalf("docs/internals/projects.md has no row %q: %v", a.row, err)
		}
		patterns = append(patterns, a.paths)
	}
	allowed := regexp.MustCompile(strings.Join(patterns, "|"))
	paths := hostRecord{}
	maps.Copy(paths, before)
	maps.Copy(paths, after)
	var lines []string
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		if before[path] != after[path] && !allowed.MatchString(path) {
			lines = append(lines, fmt.Sprintf("%s: was %q, is %q", path, before[path], after[path]))
		}
	}
	if len(lines) > 0 {
		return fmt.Errorf("differences that the manual does not list:\n%s", strings.Join(lines, "\n"))
	}
	return nil
}
