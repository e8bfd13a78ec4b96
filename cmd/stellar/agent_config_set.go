package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/diagnose/check"
)

func (a *app) configSetCommand() *cobra.Command {
	var flags agentFlags
	cmd := &cobra.Command{
		Use: "set KEY VALUE", Short: "Change one key of the configuration file", Args: cobra.ExactArgs(2),
		Long: "KEY includes its table, as in web.listen. Separate the items of a list with commas. The other\n" +
			"lines stay, and a change that makes the file invalid is refused. Restart the agent afterwards.\n\n" +
			"A change that would stop this machine's agent is refused too, with exit code 7: a member's\n" +
			"name, role or data directory, a port or interface of another program, a new bridge name while\n" +
			"the old bridge exists, and a metrics address that the host lacks. With --config, that applies\n" +
			"only to a file that has its own data-dir.",
		Example: "  stellar agent config set advertise vps.example.com && systemctl restart stellar",
	}
	flags.add(cmd)
	return a.attach(cmd, noTimeout, func(_ context.Context, args []string, _, stderr io.Writer) error {
		path := cmp.Or(flags.file, config.DefaultPath)
		err := setConfig(path, args[0], args[1])
		if errors.Is(err, fs.ErrPermission) {
			return api.Errorf(api.CodeDenied, "%w", err).WithHint("run it as root")
		}
		if err != nil {
			return err
		}
		if warning := unitWarning(args[0], args[1]); warning != "" && flags.file == "" {
			fmt.Fprintf(stderr, "warning: %s\n", printable(warning))
		}
		if isTerminal(stderr) {
			_, err = fmt.Fprintf(stderr, "%s is changed; the agent reads it when it restarts\n", printable(path))
		}
		return err
	})
}

// setConfig changes one key and replaces the file atomically. It preserves the file's owner and mode. If path is a
// symbolic link, setConfig replaces the link's target.
func setConfig(path, key, value string) error {
	defaultFile := filepath.Clean(path) == config.DefaultPath
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	dir, err := lockDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	old, err := input.File(path, config.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := config.Set(string(old), key, value)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%s is unchanged: %w", path, err).WithHint("`stellar agent config default` lists the keys")
	}
	if err := checkConfigChange(old, []byte(text), defaultFile); err != nil {
		return err
	}
	f, err := atomicfile.Create(path)
	if err != nil {
		return err
	}
	defer f.Discard()
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		owner := info.Sys().(*syscall.Stat_t)
		mode = info.Mode().Perm()
		if os.Geteuid() == 0 {
			_ = f.Chown(int(owner.Uid), int(owner.Gid)) // The error is ignored, because some file systems do not support owners.
		}
	}
	if _, err := f.WriteString(text); err != nil {
		return err
	}
	if err := f.Chmod(mode); err != nil {
		return err
	}
	return f.Commit()
}

// checkConfigChange returns an error if the change would prevent this machine's agent from starting, or would change
// the node's identity.
//
// These checks need to know the agent's data directory. They therefore run only for the default configuration file, or
// for a file that sets a custom data-dir. Any other file only has to parse, because it may be meant for another
// machine, or the agent's flags may override it.
func checkConfigChange(oldText, newText []byte, defaultFile bool) error {
	defaults := config.DefaultConfig()
	old, next := config.DefaultConfig(), config.DefaultConfig()
	if err := config.Decode("the changed file", newText, &next); err != nil {
		return err
	}
	if config.Decode("the file", oldText, &old) != nil {
		return nil // The old file was invalid, so there is no working configuration to protect.
	}
	if !defaultFile && old.DataDir == defaults.DataDir {
		return nil
	}
	if next.DataDir != old.DataDir {
		if err := checkUsableDataDir(next.DataDir); err != nil {
			return err
		}
	}
	return cmp.Or(membership.CheckConfigChange(old, next), check.ConfigChange(old, next))
}

// checkUsableDataDir returns an error if the directory contains files of other programs. The agent would refuse to
// start in such a directory.
func checkUsableDataDir(path string) error {
	root, err := os.OpenRoot(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	defer root.Close()
	if _, err := root.Lstat(formatFile); err == nil {
		return nil
	}
	if err := onlyLeftovers(path, root); err != nil {
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("choose an empty or new directory")
	}
	return nil
}

// unitWarning returns a warning if the key sets a path that Stellar's systemd units may not write to. Otherwise it
// returns "".
func unitWarning(key, value string) string {
	path := strings.TrimPrefix(strings.TrimSpace(value), "unix://")
	switch strings.ToLower(strings.TrimSpace(key)) {
	case "data-dir", "run-dir":
	case "address":
		path = filepath.Dir(path)
	default:
		return ""
	}
	defaults := config.DefaultConfig()
	within := func(dir string) bool { return strings.HasPrefix(filepath.Clean(path)+"/", dir+"/") }
	if !filepath.IsAbs(path) || within(defaults.DataDir) || within(defaults.RunDir) {
		return ""
	}
	return fmt.Sprintf("under systemd the agent starts only if %s exists and its units may write there: "+
		"add ReadWritePaths=%[1]s under [Service] with %s and %s", path, hint.EditUnit(hint.Agent).Quoted(), hint.EditUnit(hint.DNSServer).Quoted())
}

// lockDir creates a directory if needed, and holds an exclusive lock on it until the file is closed.
func lockDir(path string) (*os.File, error) {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return nil, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), dir.Close())
	}
	return dir, nil
}
