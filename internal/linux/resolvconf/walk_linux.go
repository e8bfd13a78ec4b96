package resolvconf

import (
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is how many symbolic links a path may lead over, as in the kernel.
const maxLinks = 40

// walk opens a path for what can be done without reading, with dir as the root: neither links nor
// .. lead out of it, whatever is moved meanwhile. It is openat2 with RESOLVE_IN_ROOT, which
// systemd takes from a service with RestrictSUIDSGID. flags are O_DIRECTORY and O_NOFOLLOW.
func walk(dir int, path string, flags int) (int, error) {
	above := []int{dir} // the way to where we are; the first is not ours to close
	leave := func(down int) {
		for _, fd := range above[down:] {
			unix.Close(fd)
		}
		above = above[:down]
	}
	defer func() { leave(1) }()
	parts := strings.Split(path, "/")
	for links, file := 0, false; len(parts) > 0; {
		if file {
			return -1, unix.ENOTDIR
		}
		part := parts[0]
		parts = parts[1:]
		switch part {
		case "", ".":
			continue
		case "..":
			leave(max(1, len(above)-1))
			continue
		}
		fd, err := unix.Openat(above[len(above)-1], part, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return -1, err
		}
		above = append(above, fd)
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil {
			return -1, err
		}
		file = st.Mode&unix.S_IFMT != unix.S_IFDIR
		if st.Mode&unix.S_IFMT != unix.S_IFLNK || len(parts) == 0 && flags&unix.O_NOFOLLOW != 0 {
			continue
		}
		if links++; links > maxLinks {
			return -1, unix.ELOOP
		}
		to := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(fd, "", to)
		if err != nil {
			return -1, err
		}
		file = false
		leave(len(above) - 1)
		if to[0] == '/' {
			leave(1)
		}
		parts = append(strings.Split(string(to[:n]), "/"), parts...)
	}
	// Its own descriptor, and the last check: what is no directory has no ".".
	last := above[len(above)-1]
	if flags&unix.O_DIRECTORY != 0 {
		return unix.Openat(last, ".", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	return unix.FcntlInt(uintptr(last), unix.F_DUPFD_CLOEXEC, 0)
}
