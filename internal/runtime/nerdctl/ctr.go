package nerdctl

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
)

// ctrFlags are the flags of `ctr run` that mean the same under another name.
var ctrFlags = map[string]string{
	"env": "--env", "env-file": "--env-file", "label": "--label", "annotation": "--annotation", "user": "--user", "workdir": "--cwd",
	"privileged": "--privileged", "read-only": "--read-only", "runtime": "--runtime", "pidfile": "--pid-file", "tty": "--tty", "detach": "--detach", "rm": "--rm",
	"cap-add": "--cap-add", "cap-drop": "--cap-drop", "device": "--device", "hostname": "--hostname",
}

// silent are flags that change nothing in what ctr does.
var silent = []string{"name", "network", "net", "publish", "volume", "interactive", "quiet", "pull", "sig-proxy", "namespace", "help"}

// Ctr returns the commands that do the same without nerdctl, and the flags that they leave
// out because ctr has nothing like them.
func (r Run) Ctr() (commands, missing []string, err error) {
	ours, theirs, err := r.networks()
	if err != nil {
		return nil, nil, err
	}
	image := fullName(r.Image())
	ctr := "sudo ctr"
	if ns := r.values("namespace"); len(ns) > 0 {
		ctr += " --namespace " + quote(ns[len(ns)-1])
	}
	args := []string{ctr, "run"}
	if ours != "" {
		args = append(args, "--label", quote(labels.Network+"="+ours))
	} else if slices.Contains(theirs, "host") {
		args = append(args, "--net-host")
	} else if !slices.Equal(theirs, []string{"none"}) {
		missing = append(missing, "--network "+strings.Join(theirs, ","))
	}
	if ports := r.values("publish"); len(ports) > 0 {
		list, err := publish.Parse(strings.Join(ports, ","))
		if err != nil {
			return nil, nil, fmt.Errorf("--publish %w", err)
		}
		args = append(args, "--label", quote(labels.Publish+"="+publish.Text(list)))
	}
	more, without := r.ctrArgs()
	args = append(append(args, more...), quote(image), quote(r.name()))
	for _, arg := range r.command[1:] {
		args = append(args, quote(arg))
	}
	return []string{ctr + " image pull " + quote(image), strings.Join(args, " ")}, append(missing, without...), nil
}

func (r Run) ctrArgs() (args, missing []string) {
	detached := len(r.values("detach")) > 0
	for _, f := range r.flags {
		same := ctrFlags[f.name]
		switch {
		case f.name == "volume":
			args = append(args, "--mount", quote(mount(f.value)))
		case f.name == "rm" && detached: // ctr refuses the two together
			missing = append(missing, "--rm")
		case same != "" && slices.Contains(switches, f.name):
			args = append(args, same)
		case same != "":
			args = append(args, same, quote(f.value))
		case !slices.Contains(silent, f.name):
			missing = append(missing, "--"+f.name)
		}
	}
	return args, missing
}

// mount is a volume, SOURCE:TARGET or SOURCE:TARGET:ro, as ctr writes it.
func mount(volume string) string {
	source, target, _ := strings.Cut(volume, ":")
	target, mode, _ := strings.Cut(target, ":")
	access := "rw"
	if slices.Contains(strings.Split(mode, ","), "ro") {
		access = "ro"
	}
	return fmt.Sprintf("type=bind,src=%s,dst=%s,options=rbind:%s", source, target, access)
}

// name is the container's id, which ctr does not choose itself.
func (r Run) name() string {
	if names := r.values("name"); len(names) > 0 {
		return names[len(names)-1]
	}
	name, _, _ := strings.Cut(path.Base(r.Image()), "@")
	name, _, _ = strings.Cut(name, ":")
	return name
}

// fullName is an image's name with registry and tag, which ctr does not add itself.
func fullName(image string) string {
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

// quote makes an argument safe to paste into a shell.
func quote(arg string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:=,@%+", r)
	}
	if arg != "" && !strings.ContainsFunc(arg, func(r rune) bool { return !plain(r) }) {
		return arg
	}
	return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
}
