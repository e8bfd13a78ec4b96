package netsetup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
)

// Paths of kernel parameters. A reader sees those of its thread's namespace, so
// they are only used inside inHost.
const (
	sysctlRoot    = "/proc/sys/net/"
	sysctlForward = sysctlRoot + "ipv4/ip_forward"
)

func sysctlConf4(ifname, key string) string { return sysctlRoot + "ipv4/conf/" + ifname + "/" + key }
func sysctlConf6(ifname, key string) string { return sysctlRoot + "ipv6/conf/" + ifname + "/" + key }

func readSysctl(path string) (string, error) {
	b, err := os.ReadFile(path)
	return string(bytes.TrimSpace(b)), err
}

// setSysctl writes a parameter that has another value and reports whether it did.
// A parameter that does not exist (no IPv6 on the interface, interface gone) is
// left alone.
func setSysctl(path, value string) (changed bool, err error) {
	now, err := readSysctl(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil || now == value {
		return false, err
	}
	if err := os.WriteFile(path, []byte(value), 0); err != nil {
		return false, fmt.Errorf("set %s: %w", path, err)
	}
	return true, nil
}

// writeSysctls sets parameters, each a path and a value, in order. It goes on past a failure, and
// skips those that do not exist.
func writeSysctls(settings [][2]string) error {
	var errs []error
	for _, s := range settings {
		_, err := setSysctl(s[0], s[1])
		errs = append(errs, ignoreAbsent(err))
	}
	return errors.Join(errs...)
}

// sysctlsRight reports whether the host's parameters, each a path and a value, have these values. One
// that cannot be read counts as right.
func (env *env) sysctlsRight(want [][2]string) bool {
	return !slices.ContainsFunc(want, func(s [2]string) bool {
		now, err := env.readHostFile(s[0])
		return err == nil && now != s[1]
	})
}
