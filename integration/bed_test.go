package integration

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// binary is the program under test as users have it. All commands are typed to it.
var binary string

// programsDir holds the programs that the tests build, until the last test has ended.
var programsDir string

// agentBinary is the same, or with the race detector where that is asked for, for agents.
var agentBinary = sync.OnceValues(func() (string, error) {
	if !raceAgents() {
		return binary, nil
	}
	path := filepath.Join(filepath.Dir(binary), "stellar-race")
	return path, buildAgent(path)
})

func raceAgents() bool { return os.Getenv(faults.EnvRace) != "" }

// raceOptions: the detector otherwise sleeps for a second at each exit.
const raceOptions = "GORACE=halt_on_error=1 atexit_sleep_ms=0"

// probe is the program that tells what network it has, for use on hosts; the
// image of that name has it for containers.
var probe string

// image has busybox and the probe, and both names: one import for each containerd.
var image = sync.OnceValues(func() (testx.Image, error) {
	img, err := testx.Probe()
	if err != nil {
		return img, err
	}
	img.Also = []string{testx.BusyboxName}
	return img.Packed()
})

// verbs are the helper programs that the test binary becomes when its first argument names
// one. Files with a build tag add theirs in init.
var verbs = map[string]func(args []string) error{}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && verbs[os.Args[1]] != nil {
		if err := verbs[os.Args[1]](os.Args[2:]); err != nil {
			log.Fatal(err)
		}
		os.Exit(0)
	}
	// Whole nodes mostly wait, so twice as many run at once as usual; -parallel overrides it.
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		log.Fatal(err)
	}
	if os.Geteuid() != 0 { // the tests that need the programs skip
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "stellar-test-")
	if err != nil {
		log.Fatal(err)
	}
	programsDir, binary = dir, filepath.Join(dir, "stellar")
	if built := os.Getenv(testx.EnvPrograms); built != "" {
		binary = filepath.Join(built, "stellar")
	} else if err := buildBinary(binary); err != nil {
		log.Fatal(err)
	}
	if probe, err = testx.Build(dir, "probe", "internal/testx/probe"); err != nil {
		log.Fatal(err)
	}
	code := m.Run()
	if err := os.RemoveAll(dir); err != nil {
		log.Print(err)
	}
	os.Exit(code)
}

// buildAgent is buildBinary for agents.
func buildAgent(path string, flags ...string) error {
	if raceAgents() {
		flags = append(flags, "-race")
	}
	return buildBinary(path, flags...)
}

// buildBinary builds the program under test.
func buildBinary(path string, flags ...string) error {
	args := append([]string{"build", "-tags", testx.BuildTags, "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", path}, flags...)
	cmd := exec.Command("go", append(args, "stellar.io/stellar/cmd/stellar")...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if slices.Contains(flags, "-race") {
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", path, err, out)
	}
	return nil
}

// node is one host with a containerd and an agent.
type node struct {
	t          testing.TB
	name       string // in the cluster: a, b, c, …
	host       *testx.NetNS
	outside    *testx.NetNS
	containerd *testx.Containerd
	dir        string // data and run directory of the agent
	flags      []string
	mode       string // that its agents are started in; "": none is given
	build      string // the agent's binary; "": agentBinary
	agentEnv   []string
	resolvConf string // the file that its agents see as /etc/resolv.conf; "": this machine's
	hosts      string // likewise for /etc/hosts
	hostName   string // the name of its agents' host, which then replaces --node-name; "": this machine's
	mayLog     string // an error that the test brings about; "": none

	awaitsElections bool // see withLeader
	trustsSwitch    bool // see trustSwitch

	// A node of a lab has these fields.
	lab        *lab
	port       string // the other end of eth0
	wire       func() // creates eth0 as it was last connected
	wgName     string
	stopWG     func()
	containers []string // started again at boot

	// A node with Docker or nerdctl has these fields.
	daemon  *dockerd // nil without Docker
	nerdctl string   // the program's path; "" without nerdctl
	folders string   // holds what its engine writes to the system's folders; see ownFolders
	env     []string // of the commands that its user types

	agent *exec.Cmd
	ended chan error
	log   string
}

// nodeOptions of startNode; the zero value is a host with containerd 1.x and a
// new cluster.
type nodeOptions struct {
	version      testx.Version
	flags        []string
	config       string        // the text of the agent's configuration file
	mode         string        // as node.mode; "": the suite's
	build        string        // as node.build
	images       []testx.Image // besides busybox and probe
	env          []string      // of containerd
	through      []string      // what becomes containerd, as testx.Options.Through
	userns       bool          // a machine's containerd, dockerd and agent run in a user namespace that owns its network
	noContainerd bool          // it is started by the test
	noAgent      bool

	docker         string           // debianDocker or newDocker starts that Docker on the node's containerd
	prepareDocker  func(*dockerd)   // runs before Docker starts
	nerdctl        bool             // the node's user has nerdctl
	prepareFolders func(dir string) // runs before node.folders is mounted

	awaitsElections bool // see node.withLeader
	sharedSwitch    bool // strangers share the switch of testx.NewLAN, so the cluster keeps encrypt=auto
}

// startNode makes a host with a way out and starts both daemons on it.
func startNode(t testing.TB, o nodeOptions) *node {
	t.Helper()
	n := newNode(t, testx.NewLAN(t, 1), 0, o)
	if !o.noAgent {
		n.startAgent("--init")
		n.awaitReady()
	}
	return n
}

// newNode starts a containerd on a host of the LAN, and no agent yet.
func newNode(t testing.TB, lan *testx.LAN, host int, o nodeOptions) *node {
	t.Helper()
	need.Programs(t, "ping", "iptables", "conntrack", "hostname")
	need.Checkout(t) // TestMain has built the programs.
	o.version = cmp.Or(o.version, testx.DefaultVersion())
	dir, err := os.MkdirTemp("", "stl") // short: it holds a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	t.Cleanup(func() {
		if err := external.Mounts(filepath.Join(dir, "run")).Clean(); err != nil {
			t.Error(err)
		}
	})
	n := &node{
		t: t, name: string(rune('a' + host)), host: lan.Hosts[host], outside: lan.Outside, dir: dir, flags: slices.Clone(o.flags),
		log: filepath.Join(dir, "agent.log"), mode: cmp.Or(o.mode, suiteMode(host)), build: o.build,
		awaitsElections: o.awaitsElections, trustsSwitch: lan.PublicSwitch && !o.sharedSwitch,
	}
	o = n.prepareEngine(o)
	if o.config != "" {
		n.flags = append(n.flags, "--config", writeConfig(t, o.config))
	}
	n.startContainerd(o)
	n.startEngine(o)
	return n
}

// startContainerd starts the node's containerd. When the test ends, it stops the agent and checks its log.
func (n *node) startContainerd(o nodeOptions) {
	t := n.t
	t.Helper()
	testx.NeedContainerd(t, o.version)
	img, err := image()
	if err != nil {
		t.Fatal(err)
	}
	images := []testx.Image{img}
	if o.docker == "" || o.nerdctl { // Docker has a store of its own.
		images = append(images, o.images...)
	}
	_, isBenchmark := t.(*testing.B)
	n.containerd = testx.StartContainerd(t, testx.Options{
		DefaultTimers: isBenchmark,

		Version: o.version, NetNS: n.host.Name, Images: images, Through: slices.Concat(o.through, n.host.AsOwner()),
		Env: append([]string{"STELLAR_ADDRESS=unix://" + filepath.Join(n.dir, "run", "stellar.sock")}, o.env...), // for stellar-runc
	})
	t.Cleanup(func() {
		n.stopAgent(syscall.SIGTERM)
		if t.Failed() {
			n.dump()
		}
		n.checkLog()
	})
	if o.noContainerd {
		if err := n.containerd.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

func (n *node) args(extra ...string) []string {
	args := []string{
		"agent", "--data-dir", filepath.Join(n.dir, "data"), "--run-dir", filepath.Join(n.dir, "run"),
		"--metrics-listen", "127.0.0.1:9642",
	}
	if n.hostName == "" {
		args = append(args, "--node-name", n.name)
	}
	if n.containerd != nil { // a router has none
		args = append(args, "--containerd-address", n.containerd.Address)
	}
	if n.mode != "" {
		args = append(args, "--mode", n.mode)
	}
	return append(append(args, n.flags...), extra...)
}

// suiteMode is the mode of a host's agents, "" where the suite has none.
func suiteMode(host int) string {
	mode := os.Getenv(faults.EnvMode)
	if mode == "mixed" {
		mode = []string{config.ModeRouted, config.ModeBridge}[host%2]
	}
	return mode
}

// launch starts the agent inside the host and waits for nothing.
func (n *node) launch(extra ...string) {
	n.t.Helper()
	out, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		n.t.Fatal(err)
	}
	defer out.Close()
	program := n.build
	if program == "" {
		if program, err = agentBinary(); err != nil {
			n.t.Fatal(err)
		}
	}
	args := append(n.through(), program)
	if n.resolvConf != "" {
		args = append(withResolvConf(n.resolvConf), args...)
	}
	if n.hosts != "" {
		args = append(withBindMount(n.hosts, "/etc/hosts"), args...)
	}
	if n.hostName != "" {
		args = append([]string{"unshare", "--uts", "sh", "-c", `hostname "$0" && exec "$@"`, n.hostName}, args...)
	}
	args = slices.Concat(n.host.AsOwner(), args, n.args(extra...))
	cmd, start := n.host.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Env = append(append(os.Environ(), raceOptions), n.agentEnv...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := start(); err != nil {
		n.t.Fatal(err)
	}
	n.agent, n.ended = cmd, make(chan error, 1)
	go func(cmd *exec.Cmd, ended chan error) { ended <- cmd.Wait() }(cmd, n.ended)
}

// renameHost changes the host name that the running agent sees. The node must have a hostName.
func (n *node) renameHost(name string) {
	n.t.Helper()
	n.hostName = name
	n.host.Run(n.t, "nsenter", "--uts", "--target", fmt.Sprint(n.agent.Process.Pid), "hostname", name)
}

// through is the program, with its arguments, that starts the agent: none, unless
// the tests are run to see what an agent can do under its unit's restrictions. The
// directory that it may write is called {}.
func (n *node) through() []string {
	return strings.Fields(strings.ReplaceAll(os.Getenv("STELLAR_AGENT_THROUGH"), "{}", n.dir))
}

// withResolvConf is a command that runs its arguments with another /etc/resolv.conf.
func withResolvConf(file string) []string { return withBindMount(file, "/etc/resolv.conf") }

// withBindMount is a command that runs its arguments with file in the place of target.
func withBindMount(file, target string) []string {
	return []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" ` + target + ` && exec "$@"`, file}
}

// startAgent starts the agent inside the host and waits until its socket answers.
func (n *node) startAgent(extra ...string) {
	n.t.Helper()
	n.launch(extra...)
	n.eventually("the agent answers", func() error {
		select {
		case err := <-n.ended:
			n.ended <- err
			n.t.Fatalf("agent ended: %v\n%s", err, n.tail())
		default:
		}
		return n.ask(func(ctx context.Context, c *client.Client) error {
			_, err := c.Version(ctx)
			return err
		})
	})
}

// stopAgent ends the agent with sig and returns how it ended.
func (n *node) stopAgent(sig syscall.Signal) error {
	n.t.Helper()
	if n.agent == nil {
		return nil
	}
	_ = n.agent.Process.Signal(sig)
	n.agent = nil
	select {
	case err := <-n.ended:
		return err
	case <-time.After(wait.Timeout):
		n.t.Errorf("the agent does not end:\n%s", n.tail())
		return errors.New("agent does not end")
	}
}

// testRange is the range of `stellar agent --init`. A test that names its addresses passes it to `cluster init`.
const testRange = "172.16.0.0/12"

// initCluster starts the agent, and makes it the first node of a cluster.
func (n *node) initCluster() {
	n.t.Helper()
	n.startAgent()
	n.cli("cluster", "init")
	n.awaitReady()
}

// purge stops the agent and removes Stellar from the node, imitating the package's removal scripts. TestInstall tests
// the real scripts.
func (n *node) purge() {
	n.t.Helper()
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		n.t.Fatal(err)
	}
	n.killDNS()
	n.host.Run(n.t, binary, slices.Concat([]string{"agent", "cleanup", "--yes", "--data-dir", n.dir + "/data", "--run-dir", n.dir + "/run"}, n.flags)...)
}

// run calls the CLI; the error has its exit code and what it wrote to stderr.
func (n *node) run(args ...string) (out string, err error) {
	err = n.withLeader(func() (err error) {
		out, err = n.runOnce(args...)
		return err
	})
	return out, err
}

func (n *node) runOnce(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*wait.Timeout) // longer than any --timeout
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, append([]string{"-a", "unix://" + filepath.Join(n.dir, "run", "stellar.sock")}, args...)...)
	cmd.Env = append(os.Environ(), raceOptions, "XDG_STATE_HOME="+filepath.Join(n.dir, "cli"))
	var out, problems bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &problems
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("stellar %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(problems.String()))
	}
	return out.String(), nil
}

// ask calls the agent without a process of its own, for what is asked many times.
func (n *node) ask(call func(context.Context, *client.Client) error) error {
	c, err := client.New("unix://" + filepath.Join(n.dir, "run", "stellar.sock"))
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), wait.Timeout)
	defer cancel()
	return call(ctx, c)
}

// cli is run for commands that must succeed.
func (n *node) cli(args ...string) string {
	n.t.Helper()
	out, err := n.run(args...)
	if err != nil {
		n.t.Fatalf("%v\n%s\n%s", err, out, n.tail())
	}
	return out
}

// writeConfig writes a configuration file and returns its path.
func writeConfig(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config.toml")
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (n *node) runContainer(r testx.Run) {
	n.t.Helper()
	if err := n.containerd.Run(r); err != nil {
		n.t.Fatal(err)
	}
}

// exec runs a program in a container of the default namespace.
func (n *node) exec(id string, args ...string) (string, error) {
	return n.containerd.Exec("default", id, args...)
}

// reaches fails the test unless the container gets an answer from addr. One of three is
// enough: answers to somebody else's pings in its namespace can fill the small buffer of
// busybox's. What is lost others count (pinging).
func (n *node) reaches(id, addr string) {
	n.t.Helper()
	if out, err := n.exec(id, "ping", "-c", "3", "-i", "0.1", "-W", pingWait, addr); err != nil {
		n.t.Errorf("%s does not reach %s: %v\n%s", id, addr, err, out)
	}
}

// background runs a program on a host until stop is called, or the test ends.
func (n *node) background(host *testx.NetNS, name string, args ...string) (stop func()) {
	n.t.Helper()
	cmd, start := host.Command(name, args...)
	if err := start(); err != nil {
		n.t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	n.t.Cleanup(stop)
	return stop
}

// removeData takes the data directory away in one step. RemoveAll would race with the DNS server,
// which outlives the agent and saves its zone there.
func (n *node) removeData() error {
	if err := os.Rename(filepath.Join(n.dir, "data"), filepath.Join(n.dir, unique("removed"))); !os.IsNotExist(err) {
		return err
	}
	return nil
}

// quiet is how long everything may take to come to rest on a busy machine.
const quiet = wait.Timeout

// pingWait is wait.Timeout in seconds, for a ping that must be answered.
var pingWait = strconv.Itoa(int(wait.Timeout.Seconds()))

// eventually is wait.Until with the agent's log in the failure message.
func (n *node) eventually(what string, try func() error) {
	n.t.Helper()
	n.eventuallyAfter(0, what, try)
}

// eventuallyAfter is eventually for a condition that may wait for a timer of the product.
func (n *node) eventuallyAfter(timer time.Duration, what string, try func() error) {
	n.t.Helper()
	deadline := time.Now().Add(timer + wait.Timeout)
	for err := wait.Poll(try); err != nil; err = wait.Poll(try) {
		if time.Now().After(deadline) {
			n.t.Fatalf("timeout: %s: %v\n%s", what, err, n.tail())
		}
	}
}

// awaitReady waits until the agent reports that it is ready.
func (n *node) awaitReady() {
	n.t.Helper()
	n.cli("status", "--wait", "--timeout", wait.Timeout.String())
}

func (n *node) tail() string {
	data, _ := os.ReadFile(n.log)
	if len(data) > 6000 {
		data = data[len(data)-6000:]
	}
	return "agent's log:\n" + string(data)
}

// dump shows what a person would look at after a failure.
func (n *node) dump() {
	out, _ := n.host.Output("sh", "-c", "ip -br address; ip route; nft list ruleset")
	n.t.Logf("%s\nhost:\n%s", n.tail(), out)
}

// checkLog fails the test when the agent raced, panicked or logged an error.
func (n *node) checkLog() {
	data, err := os.ReadFile(n.log)
	if err != nil {
		return
	}
	for line := range strings.Lines(string(data)) {
		for _, crash := range []string{"DATA RACE", "panic:", "fatal error:"} {
			if strings.Contains(line, crash) {
				n.t.Errorf("agent's log has %q: %s", crash, line)
			}
		}
		if strings.Contains(line, "level=ERROR") && (n.mayLog == "" || !strings.Contains(line, n.mayLog)) {
			n.t.Errorf("agent's log has an error: %s", line)
		}
	}
}
