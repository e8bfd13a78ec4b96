package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx/broken"
)

// commandDir is the first directory in the PATH of a node's shell.
func (n *node) commandDir() string { return filepath.Join(n.dir, "commands") }

// install makes a program a command of a node's shell.
func (b *brokenCluster) install(n *node, name, program string) {
	b.t.Helper()
	link := filepath.Join(n.commandDir(), name)
	if err := errors.Join(os.MkdirAll(n.commandDir(), 0o700), os.RemoveAll(link), os.Symlink(program, link)); err != nil {
		b.t.Fatal(err)
	}
}

// script writes a shell script, and returns its path.
func (b *brokenCluster) script(text string) string {
	b.t.Helper()
	path := filepath.Join(b.t.TempDir(), "script")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
		b.t.Fatal(err)
	}
	return path
}

// installFirewalls gives a node's shell the real ufw, firewall-cmd and netfilter-persistent, with their default configuration.
// kind is a set-up's field firewall. If it names firewalld, that daemon is started.
func (b *brokenCluster) installFirewalls(n *node, kind string) {
	b.t.Helper()
	var newer []string
	if kind == firewalld2 {
		newer = []string{firewalld2}
	}
	f := n.installFirewalls(newer...)
	for _, program := range []string{"/usr/sbin/ufw", "/usr/bin/firewall-cmd", "/usr/sbin/netfilter-persistent"} {
		b.install(n, filepath.Base(program), b.script("exec nsenter "+strings.Join(f.enter(program), " ")+` "$@"`))
	}
	b.firewalls[n.name] = f
	if strings.HasPrefix(kind, "firewalld") {
		b.stopFirewalld = f.startFirewalld()
	}
}

// env are the variables of the set-ups' commands on a node.
func (b *brokenCluster) env(n *node) []string {
	out := append(os.Environ(), n.addressEnv(), "UPLINK=eth0", "BRIDGE=stellar0", "NETWORK=172.16.0.0/12", "ROUTER=192.0.2.254", "PORT=port2",
		"DATA_DIR="+filepath.Join(n.dir, "data"), "ROOT="+n.root(), "CLOCK="+filepath.Join(n.dir, "clock"),
		"WRAPPER="+filepath.Join(n.dir, "wrapped"))
	for i, name := range []string{"A", "B", "C"} {
		gateway := fmt.Sprintf("172.16.%d.1", 4*i)
		if b.mode == config.ModeRouted {
			gateway = routedGateway
		}
		out = append(out, fmt.Sprintf("SUBNET_%s=172.16.%d.0/22", name, 4*i), fmt.Sprintf("NODE_%s=192.0.2.%d", name, i+1), fmt.Sprintf("GATEWAY_%s=%s", name, gateway))
	}
	for id, e := range b.eps {
		up := strings.ToUpper(id)
		out = append(out, up+"="+e.Address, "MAC_"+up+"="+e.MAC, "HOST_IF_"+up+"="+e.HostIfname, "MAC_HOST_"+up+"="+b.hostMACs[id], up+"_IPV6="+mappedAddr(e.Address))
	}
	return out
}

// sh runs commands where a set-up says.
func (b *brokenCluster) sh(on, script string) error {
	n := b.nodes[on[:1]]
	if on == "switch" {
		n = b.nodes["b"]
	}
	var cmd *exec.Cmd
	var start func() error
	script = "PATH=" + n.commandDir() + ":$PATH\n" + script
	switch {
	case b.docker != nil && on != "switch":
		m := b.docker[on]
		if r := m.outputAgreeing(m.command(b.workDirs[on], "sh", "-ec", script)); r.code != 0 {
			return fmt.Errorf("on %s: %v", on, r)
		}
		return nil
	case on == "switch":
		cmd, start = b.lan.Outside.Command("sh", "-ec", script)
	case len(on) > 1:
		cmd = exec.Command("nsenter", "-t", fmt.Sprint(b.pids[on]), "-n", "sh", "-ec", script)
		start = cmd.Start
	default:
		cmd, start = n.host.Command("sh", "-ec", script)
	}
	var out bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = b.env(n), &out, &out
	if err := start(); err != nil {
		return err
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("on %s: %w\n%s", on, err, out.String())
	}
	return nil
}

// typed runs a command on a node as an administrator would; it exits with 0 or 5.
func (b *brokenCluster) typed(n *node, args ...string) (string, error) {
	args = append([]string{"-a", "unix://" + filepath.Join(n.dir, "run", "stellar.sock")}, args...)
	cmd, start := n.host.Command(binary, args...)
	cmd.Env = append(os.Environ(), raceOptions, "STELLAR_CHECK_ROOT="+n.root())
	if m := b.docker[n.name]; m != nil { // The command needs Docker's client.
		cmd = m.command("/", binary, args...)
		start = cmd.Start
	}
	var out, problems bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &problems
	if err := start(); err != nil {
		return "", err
	}
	timer := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	err := cmd.Wait()
	const problemsFound = 5
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == problemsFound {
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("stellar %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(problems.String()))
	}
	return out.String(), err
}

// check is what `stellar check` finds on a node.
func (b *brokenCluster) check(n *node) ([]api.CheckFinding, error) {
	text, err := b.typed(n, "check", "-o", "json", "--data-dir", filepath.Join(n.dir, "data"), "--run-dir", filepath.Join(n.dir, "run"),
		"--containerd-address", n.containerd.Address)
	if err != nil {
		return nil, err
	}
	var r struct {
		Kind  string
		Items []api.CheckFinding
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return nil, fmt.Errorf("check -o json: %w: %s", err, text)
	}
	if r.Kind != "CheckReport" {
		return nil, fmt.Errorf("check -o json prints the kind %q: %s", r.Kind, text)
	}
	return r.Items, nil
}

// tracingNode returns the node of a set-up's first container, and the container's name.
func tracingNode(s broken.Setup) (node, container string) {
	if node, container, ofDocker := strings.Cut(s.Trace[0], "/"); ofDocker {
		return node, container
	}
	return s.Trace[0][:1], s.Trace[0]
}

// traced returns the cause that `stellar trace` names, or the zero value if no hop is broken.
func (b *brokenCluster) traced(s broken.Setup) (cause api.TraceCause, said string, err error) {
	args := []string{"trace", "-o", "json"}
	if s.Probe {
		args = append(args, "--probe")
	}
	if s.IPv6 {
		args = append(args, "-6")
	}
	node, from := tracingNode(s)
	text, err := b.typed(b.nodes[node], append(args, from, s.Trace[1])...)
	if err != nil {
		return cause, text, err
	}
	var r api.Trace
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return cause, text, fmt.Errorf("trace -o json: %w", err)
	}
	if r.Cause != nil {
		cause = *r.Cause
	}
	return cause, text, nil
}
