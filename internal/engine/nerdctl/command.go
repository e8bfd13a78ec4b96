package nerdctl

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"

	"github.com/pelletier/go-toml/v2"

	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/linux/hostaddr"
)

// The flags of nerdctl, in the form of a compose.FlagTable.
const (
	// globalFlags lists nerdctl's global flags. Their short forms are valid only before the verb.
	globalFlags = "address/a= host/H= namespace/n= bridge-ip= cdi-spec-dirs= cgroup-manager= cni-netconfpath= cni-path= data-root= " +
		"host-gateway-ip= hosts-dir= log-file= snapshotter= storage-driver= userns-remap= " +
		"debug debug-full experimental insecure-registry kube-hide-dupe selinux-enabled"
	// projectFlags lists the flags of `nerdctl compose`, and Stellar's --join and --engine.
	projectFlags = "project-name/p= file= env-file= profile= project-directory= ipfs-address= help/h join engine="
)

// verbFlags lists nerdctl's flags for each verb. A boolean flag needs an entry only if Stellar reads it.
var verbFlags = map[string]string{
	"build": "build-arg= progress=", "config": "hash=", "cp": "index=", "create": "pull=", "down": "volumes/v",
	"exec": "env/e= index= user/u= workdir/w=", "images": "format=", "kill": "signal/s=", "logs": "tail/n=",
	"pause": "", "port": "index= protocol=", "ps": "filter= format= status=", "pull": "", "push": "",
	"restart": "", "rm": "", "start": "", "stop": "timeout/t=", "top": "", "unpause": "",
	"run": "pull=", "up": "pull=", "version": "format/f=",
}

// ownFlags lists, for each verb, the flags that Stellar implements itself. They are not passed to nerdctl.
var ownFlags = map[string]string{
	"create": "join no-deps remove-orphans scale=", "down": "remove-orphans timeout/t=", "restart": "no-deps timeout/t=",
	"run": "join no-deps remove-orphans detach/d entrypoint= env/e= interactive/i label/l= name= no-TTY/T no-tty publish= rm " +
		"service-ports/P tty/t use-aliases user/u= volume/v= workdir/w=",
	"up": "join no-deps remove-orphans detach/d abort-on-container-exit exit-code-from= no-start renew-anon-volumes/V scale= timeout/t= wait wait-timeout=",
}

// Command is a command line of `nerdctl compose`, with the flags that Stellar adds.
type Command struct {
	*compose.Line
	// These fields select the project. The caller may change them before calling Argv.
	Files, Profiles    []string
	Directory, EnvFile string

	// These fields hold the remaining flags for nerdctl: global flags, `compose` flags, and the verb's flags.
	global, project, passed []string
}

// ParseCommand parses the arguments of `stellar compose`.
func ParseCommand(args []string) (*Command, error) {
	line, err := compose.ParseLine(args, func(verb string, long bool) string {
		table := ownFlags[verb] + " " + verbFlags[verb] + " " + projectFlags
		if verb == "" || long {
			table += " file/f= " + globalFlags
		}
		if verb == "" {
			table += " " + compose.YesFlag
		}
		return table
	})
	if err != nil {
		return nil, err
	}
	c := &Command{Line: line}
	for i := range line.Flags {
		f := &line.Flags[i]
		if _, err := strconv.ParseBool(f.Value); f.Known && f.Switch && err != nil {
			return nil, fmt.Errorf("--%s: %q is not true or false", f.Name, f.Value)
		}
		isRunFlag := f.AfterVerb && c.Verb == "run"
		isShortP := f.Name == "project-name" && f.Short
		if _, err := publish.Parse(f.Value); isRunFlag && isShortP && err == nil {
			f.Name = "publish" // As in Docker, `run -p` means --publish.
		}
		c.add(*f)
	}
	c.Exclusive = len(c.global) > 0
	return c, nil
}

func (c *Command) add(f compose.Flag) {
	in := func(table string) bool { name, _ := compose.Lookup(table, f.Name, false); return name != "" }
	text := "--" + f.Name
	if f.Short && !f.Known {
		text = "-" + f.Name
	}
	if !f.Bare {
		text += "=" + f.Value
	}
	isProjectFlag := in(projectFlags) || !f.AfterVerb
	switch {
	case f.Name == "engine" || f.IsYes():
	case f.Name == "file":
		c.Files = append(c.Files, f.Value)
	case f.Name == "profile":
		c.Profiles = append(c.Profiles, f.Value)
	case f.Name == "project-directory":
		c.Directory = f.Value
	case f.Name == "env-file":
		c.EnvFile = f.Value
	case in(globalFlags):
		c.global = append(c.global, text)
	case f.Name != "help" && f.Name != "join" && isProjectFlag:
		c.project = append(c.project, text)
	case !in(ownFlags[c.Verb]):
		c.passed = append(c.passed, text)
	}
}

// Known reports whether the verb is one that nerdctl 2.4 has.
func (c *Command) Known() bool {
	_, ok := verbFlags[c.Verb]
	return ok
}

// Argv returns nerdctl's arguments.
func (c *Command) Argv() []string {
	args := append(c.Compose(nil, c.Verb), c.passed...)
	if c.Dashes {
		args = append(args, "--")
	}
	return append(args, c.Args...)
}

// Compose returns the nerdctl arguments that run the given verb on the project. The given files are added after the project's own files.
func (c *Command) Compose(files []string, verb ...string) []string {
	args := slices.Concat(c.global, []string{"compose"}, c.project)
	add := func(name string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, "--"+name+"="+value)
			}
		}
	}
	add("project-directory", c.Directory)
	add("env-file", c.EnvFile)
	add("profile", c.Profiles...)
	for _, file := range slices.Concat(c.Files, files) {
		args = append(args, "--file="+file)
	}
	return append(args, verb...)
}

// Namespace returns the containerd namespace that nerdctl will use.
func (c *Command) Namespace(getenv func(string) string) string {
	return cmp.Or(c.Value("namespace"), readConfig(getenv).Namespace)
}

// Address returns the containerd socket that nerdctl will use.
func (c *Command) Address(getenv func(string) string) string {
	return cmp.Or(c.Value("address"), c.Value("host"), readConfig(getenv).Address)
}

// config holds nerdctl's settings from the environment and from nerdctl.toml. The environment takes precedence.
type config struct {
	Namespace     string `toml:"namespace"`
	Address       string `toml:"address"` // containerd's socket
	HostGatewayIP string `toml:"host_gateway_ip"`
}

// hostGatewayVariable is the environment variable that sets config.HostGatewayIP.
const hostGatewayVariable = "NERDCTL_HOST_GATEWAY_IP"

// maxConfig is the size in bytes of the largest nerdctl.toml.
const maxConfig = 1 << 20

// readConfig returns nerdctl's effective settings. It ignores an unreadable configuration file, because nerdctl reports that itself.
func readConfig(getenv func(string) string) config {
	var file config
	text, err := input.Bytes(cmp.Or(getenv("NERDCTL_TOML"), "/etc/nerdctl/nerdctl.toml"), maxConfig)
	if err != nil || toml.Unmarshal(text, &file) != nil {
		file = config{}
	}
	return config{
		Namespace:     cmp.Or(getenv("CONTAINERD_NAMESPACE"), file.Namespace, "default"),
		Address:       cmp.Or(getenv("CONTAINERD_ADDRESS"), file.Address, "/run/containerd/containerd.sock"),
		HostGatewayIP: cmp.Or(getenv(hostGatewayVariable), file.HostGatewayIP),
	}
}

// SetHostGateway sets the address that nerdctl substitutes for "host-gateway", unless the user has already configured it.
func SetHostGateway(getenv func(string) string) error {
	if addr := hostaddr.ForContainers(); addr.IsValid() && readConfig(getenv).HostGatewayIP == "" {
		return os.Setenv(hostGatewayVariable, addr.String())
	}
	return nil
}

// HasIptables reports whether iptables is in $PATH. nerdctl refuses to publish ports without it.
func HasIptables() bool {
	_, err := exec.LookPath("iptables")
	return err == nil
}
