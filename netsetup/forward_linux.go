package netsetup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

const (
	iptablesTimeout = 10 * time.Second
	// lockWait is how long an iptables program waits for the others, in seconds.
	lockWait = "5"
)

// xtables is iptables or ip6tables.
type xtables struct {
	program string
	family  rules.Family
	// names is the file in /proc/net that lists the legacy tables, which a socket of this domain
	// reads at this level. header is the size of struct ipt_ip or ip6t_ip6, with which an entry begins.
	names                 string
	domain, level, header int
}

var (
	iptables4 = xtables{"iptables", rules.IPv4, "ip_tables_names", unix.AF_INET, unix.SOL_IP, 84}
	iptables6 = xtables{"ip6tables", rules.IPv6, "ip6_tables_names", unix.AF_INET6, unix.SOL_IPV6, 136}
)

// backend is one of the two iptables that may filter at the same time: the one
// that writes nftables rules and the one with kernel tables of its own.
type backend struct {
	xtables
	name    string // "nft" or "legacy", also the programs' suffix
	version string // how `iptables -V` names it

	warned   bool // that the programs are missing
	rawClean bool // the table raw has nothing of ours
	// Of ip6tables: clean says that it has nothing of ours, and failure what was logged last.
	clean   bool
	failure string
	// Of nft: the rules that the last listing found complete, and Keeper.Others before that listing.
	found   *exception
	foundAt uint32
}

func newBackends() (list []*backend) {
	for _, x := range []xtables{iptables4, iptables6} {
		list = append(list, &backend{xtables: x, name: "nft", version: "(nf_tables)"}, &backend{xtables: x, name: "legacy", version: "(legacy)"})
	}
	return list
}

func (b *backend) String() string { return b.program + "-" + b.name }

// programs finds iptables and iptables-restore of the backend; ok is false where
// they are not installed.
func (b *backend) programs(ctx context.Context) (list, restore string, ok bool) {
	if l, err := lookPath(b.String()); err == nil {
		if r, err := lookPath(b.String() + "-restore"); err == nil {
			return l, r, true
		}
	}
	l, errL := lookPath(b.program)
	r, errR := lookPath(b.program + "-restore")
	if errL != nil || errR != nil {
		return "", "", false
	}
	out, err := exec.CommandContext(ctx, l, "-V").Output()
	return l, r, err == nil && bytes.Contains(out, []byte(b.version))
}

// lookPath also looks where a service's PATH may not lead.
func lookPath(name string) (string, error) {
	path, err := exec.LookPath(name)
	for _, dir := range []string{"/usr/sbin/", "/sbin/"} {
		if err == nil {
			break
		}
		path, err = exec.LookPath(dir + name)
	}
	return path, err
}

// iptables keeps the exception in the FORWARD and INPUT chains of other programs: see planForward.
type iptables struct {
	*env
	v6         *ipv6State
	filters    *filters
	forwarding *forwarding
	docker     *dockerBridges

	backends   []*backend // guarded by syncMu
	legacySeen uint64     // the last fingerprint; only Run uses it
}

// sync makes the exception what it must be.
func (ipt *iptables) sync(ctx context.Context) error {
	return ipt.apply(ctx, false)
}

// apply goes through both backends. No program is run where the kernel has no
// such table, where there is nothing to except and nothing of ours, or, with nft, where nothing has changed since the last listing.
func (ipt *iptables) apply(ctx context.Context, remove bool) error {
	ipt.syncMu.Lock()
	defer ipt.syncMu.Unlock()
	var errs []error
	for _, b := range ipt.backends {
		var err error
		if b.family == rules.IPv4 {
			err = ipt.applyBackend(ctx, b, ipt.accepting(), remove)
		} else {
			err = ipt.applyIPv6(ctx, b, remove)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("forward rule of %s: %w", b, err))
		}
	}
	return errors.Join(errs...)
}

// applyIPv6 is applyBackend for ip6tables, which has the exception while IPv6 is on. A failure
// must not keep IPv4 from being set up, and opens nothing. So it is logged, once, and the next
// audit tries again; only Cleanup gets the error.
func (ipt *iptables) applyIPv6(ctx context.Context, b *backend, cleanup bool) error {
	prefix := ipt.v6.rulesPrefix()
	remove := cleanup || !prefix.IsValid()
	if remove && b.clean && !cleanup {
		return nil
	}
	err := ipt.applyBackend(ctx, b, ipt.acceptingIPv6(prefix), remove)
	b.clean = remove && err == nil
	switch {
	case err == nil:
		b.failure = ""
	case cleanup:
		return err
	case ctx.Err() == nil && err.Error() != b.failure:
		b.failure = err.Error()
		ipt.log.Warn("forward rule for IPv6 failed, will retry", "backend", b.String(), "err", err)
	}
	return nil
}

func (ipt *iptables) applyBackend(ctx context.Context, b *backend, want exception, remove bool) error {
	ctx, cancel := context.WithTimeout(ctx, iptablesTimeout)
	defer cancel()
	others, err := ipt.filters.keeper.Others() // The legacy backend has no generation counter, and is always listed.
	tracked := b.name == "nft" && !remove && err == nil
	unchanged := b.found != nil && b.foundAt == others && b.found.equal(want)
	if tracked && unchanged {
		return nil
	}
	b.found = nil
	active, err := ipt.hasTable(b, "filter", chainForward, chainHostInput)
	if err != nil || !active {
		return err
	}
	list, restore, ok := b.programs(ctx)
	if !ok {
		if !b.warned {
			ipt.log.Warn("an iptables table exists, but the iptables command is missing; a policy of DROP would block containers", "backend", b.name, "program", b.program)
		}
		b.warned = true
		return nil
	}
	table := func(name string) iptablesTable {
		return iptablesTable{env: ipt.env, keeper: ipt.filters.keeper, backend: b, name: name, list: list, restore: restore}
	}
	if err := ipt.applyRaw(ctx, table("raw"), want.Raw, remove); err != nil {
		return err
	}
	input, err := table("filter").edit(ctx, func(r ruleset) string { return planForward(r, want, remove) })
	if err != nil {
		return err
	}
	if input == "" {
		if tracked {
			b.found, b.foundAt = &want, others
		}
		return nil
	}
	ipt.log.Info("forward rule changed", "backend", b.name, "program", b.program, "rules", input)
	if !remove && !b.clean && ipt.ensured.Load() {
		ipt.cfg.OnRepair("forward rule", b.String())
	}
	return nil
}

// applyRaw makes accept our rules in the backend's table raw, if that table exists.
func (ipt *iptables) applyRaw(ctx context.Context, raw iptablesTable, accept []string, remove bool) error {
	b := raw.backend
	if remove {
		accept = nil
	}
	if b.family != rules.IPv4 || len(accept) == 0 && b.rawClean {
		return nil
	}
	exists, err := ipt.hasTable(b, "raw", chainPrerouting)
	if exists && err == nil {
		_, err = raw.edit(ctx, func(r ruleset) string { return planRaw(r, accept) })
	}
	b.rawClean = len(accept) == 0 && err == nil
	return err
}

// hasTable reports whether a table of the backend exists in the host namespace, with one of the chains.
// Asking the legacy program would create it.
func (ipt *iptables) hasTable(b *backend, table string, chains ...string) (bool, error) {
	if b.name == "nft" {
		for _, chain := range chains {
			if has, err := ipt.filters.keeper.HasChain(b.family, table, chain); has || err != nil {
				return has, err
			}
		}
		return false, nil
	}
	return ipt.legacyTable(b.xtables, table)
}

// legacyChanged reports whether legacy iptables' filter table has changed, or with IPv6 that of ip6tables.
func (ipt *iptables) legacyChanged() (bool, error) {
	sum, err := ipt.legacySum(iptables4, "filter")
	if err == nil && ipt.v6.rulesPrefix().IsValid() {
		var sum6 uint64
		sum6, err = ipt.legacySum(iptables6, "filter")
		sum ^= sum6
	}
	changed := err == nil && sum != ipt.legacySeen
	ipt.legacySeen = sum
	return changed, err
}

// legacyTable reports whether legacy iptables has the table here.
func (env *env) legacyTable(x xtables, table string) (bool, error) {
	names, err := env.readHostFile("/proc/thread-self/net/" + x.names)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil // a kernel without legacy iptables
	}
	return slices.Contains(strings.Fields(names), table), err
}

// run runs a program in the host namespace and returns what it printed.
func (env *env) run(ctx context.Context, input, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	var out, errOut bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &errOut
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	// The child inherits the namespace of the thread that starts it.
	if err := env.inHost(cmd.Run); err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, strings.TrimSpace(errOut.String()))
	}
	return out.String(), nil
}

// Constants of linux/netfilter_ipv4/ip_tables.h and the sizes of its structures.
const (
	iptGetInfo       = 64 // IPT_SO_GET_INFO
	iptGetEntries    = 65 // IPT_SO_GET_ENTRIES
	iptNameLen       = 32
	iptInfoLen       = 84 // struct ipt_getinfo
	iptInfoSize      = 80 // offset of its field size
	iptEntriesHeader = 40 // struct ipt_get_entries, padded
	// Offsets in an entry, from the end of xtables.header.
	iptEntryNext     = 6 // next_offset
	iptEntryComefrom = 8 // comefrom and counters, which change by themselves, end the entry
	iptEntryCounters = 12
	iptCountersLen   = 16 // aligned to 8 bytes
)

// legacySum is the fingerprint of a legacy table, or 0 if there is none.
func (env *env) legacySum(x xtables, table string) (uint64, error) {
	if exists, err := env.legacyTable(x, table); err != nil || !exists {
		return 0, err
	}
	return env.legacyFingerprint(x, table)
}

// legacyFingerprint condenses a legacy table without its counters. It
// lets the watch notice a change without starting a program each second. Only
// called where the table exists: asking for it would create it.
func (env *env) legacyFingerprint(x xtables, table string) (sum uint64, err error) {
	err = env.inHost(func() error {
		fd, err := unix.Socket(x.domain, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		if err != nil {
			return fmt.Errorf("legacy iptables: %w", err)
		}
		defer unix.Close(fd)
		info := make([]byte, iptInfoLen)
		copy(info, table)
		if err := getsockopt(fd, x.level, iptGetInfo, info); err != nil {
			return err
		}
		size := binary.NativeEndian.Uint32(info[iptInfoSize:])
		entries := make([]byte, iptEntriesHeader+int(size))
		copy(entries, table)
		binary.NativeEndian.PutUint32(entries[iptNameLen:], size)
		if err := getsockopt(fd, x.level, iptGetEntries, entries); err != nil {
			return err
		}
		sum = x.hashEntries(entries[iptEntriesHeader:])
		return nil
	})
	return sum, err
}

func (x xtables) hashEntries(b []byte) uint64 {
	h := fnv.New64a()
	entryLen := (x.header+iptEntryCounters+7)&^7 + iptCountersLen
	for len(b) >= entryLen {
		next := int(binary.NativeEndian.Uint16(b[x.header+iptEntryNext:]))
		if next < entryLen || next > len(b) {
			break
		}
		h.Write(b[:x.header+iptEntryComefrom])
		h.Write(b[entryLen:next])
		b = b[next:]
	}
	return h.Sum64()
}

func getsockopt(fd, level, option int, b []byte) error {
	size := uint32(len(b))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(option),
		uintptr(unsafe.Pointer(&b[0])), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return fmt.Errorf("legacy iptables: %w", errno)
	}
	return nil
}
