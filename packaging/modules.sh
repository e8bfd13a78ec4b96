#!/usr/bin/env bash
# Loads the kernel modules that the tests use. The kernel loads most of them on demand, but not
# for a test that reads a module's sysctl, and Docker 28 no longer loads br_netfilter.
# It does nothing where modules cannot be loaded, as in a container or with all of them built in.
# A module that stays missing is a warning: the tests that need it skip or fail, and say why.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin

modules=(
  # Interfaces
  bridge veth tun wireguard macvlan ifb
  # Connection tracking and nftables
  br_netfilter nf_conntrack nf_conntrack_netlink nf_nat nf_tables
  nft_chain_nat nft_compat nft_ct nft_fib_inet nft_fib_ipv4 nft_fib_ipv6 nft_limit nft_log nft_masq nft_meta_bridge
  nft_nat nft_redir nft_reject_inet nft_reject_ipv4 nft_reject_ipv6 nft_socket
  # iptables, with the extensions of Docker, ufw and the CNI plugins
  ip_tables ip6_tables ipt_REJECT ip6t_REJECT ip6t_rt
  xt_LOG xt_MASQUERADE xt_addrtype xt_comment xt_conntrack xt_hl xt_limit xt_mark xt_multiport xt_nat xt_set xt_tcpudp
  # Traffic control
  act_mirred cls_bpf cls_u32 sch_htb sch_ingress sch_netem sch_tbf
  # ss, containers' file systems, and the file system that injects faults
  tcp_diag udp_diag overlay fuse
)

release=$(uname -r)
command -v modprobe >/dev/null && [ -e "/lib/modules/$release/modules.dep" ] || exit 0

# Prints the modules that are neither loaded nor built in.
unloaded() {
  local module steps
  for module in "${modules[@]}"; do
    if ! steps=$(modprobe --dry-run --verbose "$module" 2>/dev/null) || [ -n "$steps" ]; then
      echo "$module"
    fi
  done
}

readarray -t missing < <(unloaded)
[ "${#missing[@]}" -gt 0 ] || exit 0
if [ "$(id -u)" != 0 ]; then
  echo "deps: some tests need kernel modules that are not loaded; type: sudo $0" >&2
  exit 0
fi

# Ubuntu's kernels for clouds keep some modules in a package that GitHub's runners lack.
extra=linux-modules-extra-$release
if ! modprobe --dry-run --quiet --all "${missing[@]}" && grep -qsx ID=ubuntu /etc/os-release; then
  echo "deps: installing $extra"
  export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
  if ! log=$({ apt-get update || true; apt-get -o DPkg::Lock::Timeout=600 install -y --no-remove --no-install-recommends "$extra"; } 2>&1); then
    tail -n 5 <<<"$log" >&2
  fi
fi

echo "deps: loading the kernel modules ${missing[*]}"
for module in "${missing[@]}"; do
  if ! modprobe "$module"; then
    echo "deps: warning: cannot load the kernel module $module; the tests that need it will skip or fail" >&2
  elif [ "$module" = br_netfilter ]; then
    # The host's firewall would begin to filter the host's own bridges. The tests' namespaces have their own settings.
    sysctl -qw net.bridge.bridge-nf-call-{iptables,ip6tables,arptables}=0
  fi
done
