package runline

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
)

// Host describes the local machine for Line.Ctr.
type Host struct {
	CtrHelp string                 // the output of `ctr run --help`, which shows the supported flags
	Exists  func(path string) bool // reports whether a file or directory exists
}

// ctrFlags maps flags of `nerdctl run` to their equivalents in `ctr run`. ctrValues converts the values.
var ctrFlags = map[string]string{
	"env": "--env", "label": "--label", "annotation": "--annotation", "user": "--user", "workdir": "--cwd", "volume": "--mount",
	"privileged": "--privileged", "read-only": "--read-only", "runtime": "--runtime", "pidfile": "--pid-file", "tty": "--tty", "detach": "--detach", "rm": "--rm",
	"cap-add": "--cap-add", "cap-drop": "--cap-drop", "device": "--device", "hostname": "--hostname",
}

// skippedFlags lists the flags that ctrArgs ignores, because they are irrelevant to ctr or are translated separately.
var skippedFlags = strings.Fields("name network net publish ip mac-address entrypoint interactive quiet pull namespace address host")

// ctrID matches a valid containerd container ID.
var ctrID = regexp.MustCompile(`^[A-Za-z0-9]+([._-][A-Za-z0-9]+)*$`)

// Ctr translates the command line into equivalent ctr commands. If that is impossible, obstacles lists the unsupported features.
func (r Line) Ctr(h Host) (commands, obstacles []string, err error) {
	network, obstacles, err := r.ctrNetwork()
	if err != nil {
		return nil, nil, err
	}
	flags, missing := r.ctrArgs(h)
	obstacles = append(obstacles, missing...)
	entrypoint := slices.DeleteFunc(r.Values("entrypoint"), func(s string) bool { return s == "" })
	command := slices.Concat(entrypoint, r.Command[1:])
	// nerdctl appends arguments to the image's entrypoint, but ctr treats them as the complete command. This function
	// cannot look up the entrypoint, so it can translate arguments only if the user has also passed --entrypoint.
	if overridden := len(r.Values("entrypoint")) > 0; overridden != (len(command) > 0) {
		obstacles = append(obstacles, "arguments to the image's entrypoint (give the entrypoint with --entrypoint)")
	}
	if name := r.name(); !ctrID.MatchString(name) || len(name) > 76 {
		obstacles = append(obstacles, "the name "+shellescape.Quote(name))
	}
	if len(obstacles) > 0 {
		slices.Sort(obstacles)
		return nil, slices.Compact(obstacles), nil
	}
	ctr, image := []string{"sudo", "ctr"}, fullName(r.Image())
	if address := r.Last("address", "host"); address != "" {
		ctr = append(ctr, "--address", strings.TrimPrefix(address, "unix://"))
	}
	if namespace := r.Last("namespace"); namespace != "" {
		ctr = append(ctr, "--namespace", namespace)
	}
	if r.Last("pull") != "never" {
		commands = append(commands, shellLine(ctr, []string{"image", "pull", image}))
	}
	return append(commands, shellLine(ctr, []string{"run"}, network, flags, []string{image, r.name()}, command)), nil, nil
}

// ctrNetwork translates --network, --publish, --ip and --mac-address.
func (r Line) ctrNetwork() (args, obstacles []string, err error) {
	ours, theirs := r.SplitNetworks()
	switch {
	case len(ours) == 0 && slices.Equal(theirs, []string{"host"}):
		args = append(args, "--net-host")
	case len(theirs) > 0 && !slices.Equal(theirs, []string{"none"}):
		obstacles = append(obstacles, "--network "+shellescape.Quote(strings.Join(theirs, ",")))
	case len(ours) > 0:
		args = append(args, NewLabel(labels.Network, strings.Join(ours, ",")).Args...)
	}
	if len(r.Networks()) == 0 {
		return args, obstacles, nil // Without a network, nerdctl also ignores ports and addresses.
	}
	for _, f := range r.AddressLabels() {
		args = append(args, f.Args...)
	}
	if ports := r.Values("publish"); len(ports) > 0 {
		if own := r.Setting(labels.Publish); own != "" {
			obstacles = append(obstacles, "--publish together with "+labels.Publish)
		}
		if _, err := publish.Parse(strings.Join(ports, ",")); err != nil {
			return nil, nil, fmt.Errorf("--publish %w", err)
		}
		args = append(args, NewLabel(labels.Publish, strings.Join(ports, ",")).Args...)
	}
	return args, obstacles, nil
}

// ctrArgs translates the flags listed in ctrFlags, and returns unsupported flags as obstacles.
func (r Line) ctrArgs(h Host) (args, obstacles []string) {
	known := strings.FieldsFunc(h.CtrHelp, func(c rune) bool { return strings.ContainsRune(" ,\t\n", c) })
	for _, f := range r.Flags {
		same, isSwitch := ctrFlags[f.Name], slices.Contains(switches, f.Name)
		switch {
		case slices.Contains(skippedFlags, f.Name):
		case !slices.Contains(known, same), f.Name == "rm" && r.enabled("rm") && r.Detached():
			obstacles = append(obstacles, "--"+f.Name)
		case isSwitch && r.enabled(f.Name):
			args = append(args, same)
		case !isSwitch:
			values := ctrValues(f, h)
			if values == nil {
				obstacles = append(obstacles, "--"+f.Name+" "+shellescape.Quote(f.Value))
			}
			for _, value := range values {
				args = append(args, same, value)
			}
		}
	}
	return args, obstacles
}

// ctrValues converts a flag's value to ctr's syntax. It returns nil if ctr has no equivalent.
func ctrValues(f Flag, h Host) []string {
	ok := true
	switch f.Name {
	case "cap-add", "cap-drop":
		var caps []string
		for name := range strings.SplitSeq(strings.ToUpper(f.Value), ",") {
			if name == "ALL" {
				return nil
			}
			caps = append(caps, "CAP_"+strings.TrimPrefix(name, "CAP_"))
		}
		return caps
	case "volume":
		return bindMount(f.Value, h)
	case "env", "label", "annotation":
		ok = strings.Contains(f.Value, "=")
	case "device":
		ok = path.IsAbs(f.Value) && !strings.ContainsAny(f.Value, ":,")
	case "runtime":
		ok = strings.HasPrefix(f.Value, "io.containerd.")
	}
	if !ok {
		return nil
	}
	return []string{f.Value}
}

// bindMount converts SOURCE:TARGET[:ro|rw] to a value for ctr's --mount. It returns nil for named volumes and missing
// sources, which ctr does not support.
func bindMount(volume string, h Host) []string {
	source, target, _ := strings.Cut(volume, ":")
	target, mode, _ := strings.Cut(target, ":")
	mode = cmp.Or(mode, "rw")
	isAbsolute := path.IsAbs(source) && path.IsAbs(target)
	hasKnownMode := mode == "ro" || mode == "rw"
	needsQuoting := strings.ContainsAny(volume, ",=\"\n")
	if !isAbsolute || !hasKnownMode || needsQuoting || !h.Exists(source) {
		return nil
	}
	return []string{fmt.Sprintf("type=bind,src=%s,dst=%s,options=rbind:%s", source, target, mode)}
}

func shellLine(parts ...[]string) string {
	return shellescape.QuoteCommand(slices.Concat(parts...))
}

// name returns the container ID to pass to ctr. It defaults to the image's base name, because ctr does not generate IDs.
func (r Line) name() string {
	name, _, _ := strings.Cut(path.Base(r.Image()), "@")
	name, _, _ = strings.Cut(name, ":")
	return cmp.Or(r.Last("name"), name)
}

// fullName adds the default registry and tag to an image name, because ctr requires both.
func fullName(image string) string {
	image = strings.TrimPrefix(image, "docker.io/")
	first, rest, many := strings.Cut(image, "/")
	switch {
	case !many:
		image = "docker.io/library/" + image
	case !strings.ContainsAny(first, ".:") && first != "localhost":
		image = "docker.io/" + first + "/" + rest
	}
	if !strings.ContainsAny(path.Base(image), ":@") {
		image += ":latest"
	}
	return image
}
