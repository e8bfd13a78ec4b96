package provision

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
)

// NeedsInstall reports whether the local installation should be copied to the machine. An existing installation is
// replaced only if it came from the setup script and is older or incomplete. Cluster members are never upgraded,
// because that is the operator's decision.
func (f Facts) NeedsInstall(local Installation) (bool, error) {
	if f.Version != "" {
		upToDate := f.Newer || f.Release == local.Release && f.Running
		replaceable := f.Archive && f.Cluster == "" && local.Arch == f.Arch
		return replaceable && !upToDate, nil
	}
	if local.Root == "" {
		return false, api.Errorf(api.CodeConflict, "Stellar is not installed on %s, and this program is not part of an installation that could be copied", f.Host).
			WithHint("pass --package FILE, or install Stellar here with a package or `sudo make install`")
	}
	if err := f.checkArch("the local Stellar", local.Arch); err != nil {
		return false, err
	}
	return true, nil
}

func (f Facts) checkArch(what, arch string) error {
	if arch == f.Arch {
		return nil
	}
	return api.Errorf(api.CodeConflict, "wrong architecture: %s is %s, but %s is for %s", f.Host, f.Arch, what, arch).
		WithHint(fmt.Sprintf("pass a package for %s with --package; `make dist` builds them for amd64 and arm64", f.Arch))
}

// Upload copies the package into the ssh session's temporary directory. It then checks that the file is a Stellar
// package and matches the machine's CPU architecture. The progress callback runs on another goroutine.
func (m Machine) Upload(ctx context.Context, f Facts, p *Package, progress func(sent, total int64)) error {
	for _, program := range p.format.needs {
		if !f.programs[program] {
			return api.Errorf(api.CodeConflict, "%s cannot install a %s package: it has no %s", f.Host, p.format.suffix, program).
				WithHint("install " + program + " there, or pass a package of another format with --package")
		}
	}
	size := int64(len(p.data))
	input := io.TeeReader(bytes.NewReader(p.data), &counter{total: size, report: progress})
	if _, err := m.RunInput(ctx, input, size, p.script(`cat >"$file"`)); err != nil {
		return fmt.Errorf("copy %s to %s: %w", p.Name, f.Host, err)
	}
	out, err := m.Run(ctx, p.script(p.format.identify))
	if err != nil {
		return fmt.Errorf("read %s on %s: %w", p.Name, f.Host, err)
	}
	words := strings.Fields(out)
	if len(words) != 2 || words[0] != "stellar" {
		return api.Errorf(api.CodeInvalid, "%s is not a package of Stellar", p.Name).WithHint("`make dist` builds them")
	}
	return f.checkArch(p.Name, goArch(words[1]))
}

// Install installs the package that Upload has copied, which starts or restarts the agent. It calls the waiting
// callback while apt is locked.
func (m Machine) Install(ctx context.Context, p *Package, waiting func(lock string)) error {
	if err := m.runUnlocked(ctx, waiting, p.script("exec >&2\nexport STELLAR_NO_HINT=1\n"+p.format.install)); err != nil {
		return fmt.Errorf("install %s on %s: %w", p.Name, m.Destination(), err)
	}
	return nil
}

func (p *Package) script(body string) string {
	return "file=$tmp/package" + p.format.suffix + "\n" + body
}

type counter struct {
	sent, total int64
	report      func(sent, total int64)
}

func (c *counter) Write(p []byte) (int, error) {
	c.sent += int64(len(p))
	c.report(c.sent, c.total)
	return len(p), nil
}

// StartAgent starts the agent if it is not already running.
func (m Machine) StartAgent(ctx context.Context) error {
	_, err := m.Run(ctx, serviceFunctions+`stellar agent log-level >/dev/null 2>&1 || agent_service start || { agent_failure; exit 1; }`)
	if err != nil {
		return api.Errorf(api.CodeUnhealthy, "start the agent on %s: %w", m.Destination(), err).WithHint("the log of the service stellar there shows the cause")
	}
	return nil
}

// reconfigure is a script that installs $1 as the configuration, and rolls back if the agent fails to start. If $2 is
// not empty, it also deletes any key left by a failed join, because that key would tie the node to its old name.
const reconfigure = serviceFunctions + `file=/` + configFile + ` data=/var/lib/stellar
agent_service stop
[ ! -e $file ] || cp -p $file "$tmp/config"
[ -z "$2" ] || [ -e $data/tls/node.crt ] || [ -e $data/raft ] || rm -rf $data/tls
mkdir -p ${file%/*}
printf %s "$1" >$file
agent_service start 2>/dev/null && exit
agent_failure
if [ -e "$tmp/config" ]; then cp -p "$tmp/config" $file; else rm $file; fi
agent_service restart
exit 1`

// Configure sets node-name and advertise in the machine's configuration, skipping empty values. It restarts the agent
// if the file changed. Call Facts.CheckName first.
func (m Machine) Configure(ctx context.Context, f Facts, name, advertise string) (changed bool, err error) {
	old, err := m.Run(ctx, `[ ! -e "$1" ] || cat "$1"`, "/"+configFile)
	if err != nil {
		return false, fmt.Errorf("read the configuration of %s: %w", f.Host, err)
	}
	text := old
	for _, s := range [][2]string{{"node-name", name}, {"advertise", advertise}} {
		if s[1] == "" {
			continue
		}
		if text, err = config.Set(text, s[0], s[1]); err != nil {
			return false, api.Errorf(api.CodeConflict, "change the configuration of %s: %w", f.Host, err).WithHint("on that machine: `stellar agent config validate`")
		}
	}
	if text == old {
		return false, nil
	}
	if !f.hasInit() {
		return false, api.Errorf(api.CodeConflict, "cannot restart the agent on %s with a new configuration: neither systemd nor OpenRC is running", f.Host).
			WithHint("set node-name and advertise there with `stellar agent config set`, restart the agent, and repeat the command")
	}
	renamed := ""
	if name != "" && name != f.Name {
		renamed = "yes"
	}
	if _, err := m.Run(ctx, reconfigure, text, renamed); err != nil {
		return false, fmt.Errorf("restart the agent on %s with the new configuration: %w", f.Host, err)
	}
	return true, nil
}
