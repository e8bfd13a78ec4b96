package feature

import (
	"strings"
	"syscall"
	"testing"
)

func TestMessagesAndRemedies(t *testing.T) {
	t.Parallel()
	socket, veth := Missing{Socket, syscall.ENOENT}, Missing{Veth, syscall.EOPNOTSUPP}
	arp, bpf := Missing{ARPFamily, syscall.EOPNOTSUPP}, Missing{BPF, syscall.EPERM}
	for _, tt := range []struct{ got, wantPrefix string }{
		{socket.Error(), "the kernel lacks the module nft_socket, which Stellar needs for connected"},
		{arp.Error(), "the kernel lacks CONFIG_NF_TABLES_ARP,"},
		{bpf.Error(), "the kernel refuses BPF,"},
		{Remedy(false, socket), "`modprobe nft_socket`"},
		{Remedy(true, socket, veth), "on this container's host: as root, `modprobe -a nft_socket veth`"},
		{Remedy(false, veth, arp), "boot a kernel with CONFIG_NF_TABLES_ARP; then `modprobe veth`"},
		{Remedy(false, bpf), "allow BPF in the agent's"},
		{Remedy(true, bpf), "on this container's host: allow BPF in the container's"},
	} {
		if !strings.HasPrefix(tt.got, tt.wantPrefix) {
			t.Errorf("%q does not begin with %q", tt.got, tt.wantPrefix)
		}
	}
}
