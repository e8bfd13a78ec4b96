package resolvconf

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

const resolvConfName, hostsName = "resolv.conf", "hosts"

// task is one file to be mounted.
type task struct {
	name    string // in /etc
	text    []byte // nil if there is nothing to mount
	sheet   sheet
	over    int // an O_PATH descriptor of the mount point, or -1 if it must be created
	mounted bool
}

func (t *task) close() {
	if t.over > 0 {
		_ = unix.Close(t.over)
	}
}

// mount does the work of Mount.
func (m *Mounter) mount(ctx context.Context, r root, c Container) (Outcome, error) {
	conf, hosts := &task{name: resolvConfName}, &task{name: hostsName}
	defer conf.close()
	defer hosts.close()
	outcome, err := r.planResolvConf(conf, c)
	if err != nil {
		return Failed, err
	}
	needsClientPeers := c.ClientPeers && outcome != Mounted && outcome != Replaced
	c.Hosts.Keep = c.Hosts.Keep || needsClientPeers
	err = r.planHosts(hosts, c)
	if conf.text != nil || hosts.text != nil {
		err = errors.Join(err, m.attach(ctx, r, conf, hosts, c.Create))
	}
	if conf.text != nil && !conf.mounted {
		outcome = Failed
	}
	return outcome, err
}

// attach mounts the files. The kernel requires the calling thread to be in the container's mount namespace.
func (m *Mounter) attach(ctx context.Context, r root, conf, hosts *task, create bool) error {
	b, err := m.blank(ctx)
	if err != nil {
		return err
	}
	defer b.close()
	conf.sheet, hosts.sheet = b.resolvConf, b.hosts
	return among(r.mounts, func() (all error) {
		for _, t := range []*task{conf, hosts} {
			if t.text == nil {
				continue
			}
			err := r.attachOne(t, create)
			if t.mounted = err == nil; err != nil {
				all = errors.Join(all, fmt.Errorf("/etc/%s: %w", t.name, err))
			}
		}
		return all
	})
}

func (m *Mounter) blank(ctx context.Context) (blank, error) {
	if err := m.broken.Load(); err != nil {
		return blank{}, *err
	}
	select {
	case b := <-m.blanks:
		return b, nil
	case <-ctx.Done():
		return blank{}, ctx.Err()
	}
}

// planResolvConf fills in t if resolv.conf needs to be mounted, and returns the outcome to report if the mount
// succeeds. If Stellar has already mounted the file, it is updated in place.
func (r root) planResolvConf(t *task, c Container) (Outcome, error) {
	if c.ResolvConf.Keep {
		return UserChoice, nil
	}
	f, err := r.find("etc/" + t.name)
	defer f.close()
	defer func() { c.reportSearch(t.text, f.text) }()
	switch {
	case err != nil:
		return Failed, err
	case !f.there:
	case ours(f):
		return Mounted, r.rewrite(&f, c.addFallback(c.updateConf(f.text)))
	case f.inBlank:
		return Replaced, nil
	case f.mounted && !c.ResolvConf.Cover:
		return UserChoice, nil
	case !f.regular || len(f.text) > maxHosts:
		return NotRegular, nil
	case f.mounted && c.ClientDefaults != nil:
		if !c.mergeChoices(f.text) {
			return OtherServers, nil
		}
	}
	return Mounted, r.cover(t, f, c.resolvConf())
}

func (c Container) resolvConf() []byte {
	servers := c.Servers
	if c.Fallback.IsValid() {
		servers = append(slices.Clone(servers), c.Fallback)
	}
	return c.managed().record(conf(servers, slices.Concat([]string{c.Domain}, c.Search, c.HostSearch), c.Options))
}

// reportSearch passes the container's DNS search domains to c.OnSearch. It reads them from planned, the resolv.conf
// that is about to be mounted. If planned is nil, it reads them from present, the container's current resolv.conf.
func (c Container) reportSearch(planned, present []byte) {
	if planned == nil {
		planned = present
	}
	if file, err := parse(planned); err == nil && c.OnSearch != nil {
		c.OnSearch(file.Search)
	}
}

// planHosts fills in t if /etc/hosts needs to be mounted. If Stellar has already mounted the file, it is updated in
// place.
func (r root) planHosts(t *task, c Container) error {
	if c.Hosts.Keep && !c.Hosts.Cover {
		return nil
	}
	f, err := r.find("etc/" + t.name)
	defer f.close()
	unusable := f.there && (!f.regular || len(f.text) > maxHosts)
	if err != nil || unusable {
		return err
	}
	switch own := ours(f); {
	case c.Hosts.Keep && own:
		return r.unmount(t.name)
	case own:
		return r.rewrite(&f, hosts(f.text, c))
	case c.Hosts.Keep, f.mounted && !c.Hosts.Cover:
		return nil
	}
	return r.cover(t, f, hosts(f.text, c))
}

// cover prepares to mount a new file over the container's file f. It opens the mount point, and stores the descriptor
// and the new contents in the task t. It does nothing if f already has those contents.
func (r root) cover(t *task, f found, text []byte) (err error) {
	if bytes.Equal(f.text, text) {
		return nil
	}
	t.over, err = walk(r.dir, "etc/"+t.name, unix.O_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("open /etc/%s: %w", t.name, err)
	}
	t.text = text
	return nil
}

// unmount removes the top mount from a file of /etc.
func (r root) unmount(name string) error {
	etc, err := walk(r.dir, "etc", unix.O_DIRECTORY)
	if err != nil {
		return fmt.Errorf("open /etc: %w", err)
	}
	defer func() { _ = unix.Close(etc) }()
	return among(r.mounts, func() error {
		err := unix.Fchdir(etc)
		if err == nil {
			err = unix.Unmount(name, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		}
		if err != nil {
			return fmt.Errorf("unmount /etc/%s: %w", name, err)
		}
		return nil
	})
}

func write(fd int, text []byte) error {
	if _, err := unix.Pwrite(fd, text, 0); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	return unix.Ftruncate(fd, int64(len(text)))
}

func (r root) attachOne(t *task, create bool) (err error) {
	if t.over < 0 {
		if !create {
			return ErrMissing
		}
		if err := r.create(t.name); err != nil {
			return err
		}
		if t.over, err = walk(r.dir, "etc/"+t.name, unix.O_NOFOLLOW); err != nil {
			return err
		}
	}
	if err := write(t.sheet.file, t.text); err != nil {
		return err
	}
	r.setMountAttrs(t.sheet.mount)
	err = unix.MoveMount(t.sheet.mount, "", t.over, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	if err != nil {
		return fmt.Errorf("move_mount: %w", err)
	}
	return nil
}

// setMountAttrs adapts a new resolv.conf or hosts mount to the container. If the container has a read-only root file
// system, the mount becomes read-only too. If the container remaps user IDs, the mount gets the same mapping, so that
// the container's root user owns the file.
//
// Errors are ignored, because older kernels lack these features. The read-only flag needs Linux 5.12, and the ID
// mapping needs Linux 6.3.
func (r root) setMountAttrs(mount int) {
	var fs unix.Statfs_t
	if unix.Fstatfs(r.dir, &fs) == nil && fs.Flags&unix.ST_RDONLY != 0 {
		_ = unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	}
	if r.mapped {
		_ = unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(r.users)})
	}
}
