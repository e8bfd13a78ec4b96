# For pack.sh, which stages the files in root/ and sets the variables.
name: stellar
version: ${PACKAGE_VERSION}
version_schema: none
arch: ${PACKAGE_ARCH}
maintainer: The Stellar authors <maintainers@stellar.io>
homepage: https://stellar.io/stellar
section: net
priority: optional
description: |-
  networks for containerd's containers
  One agent on each machine gives containers with the label
  stellar.io/network an address, a name and routes to all others, over plain
  kernel routes or WireGuard. The agents replicate addresses by Raft; machines
  join with a token.
license: Apache-2.0

rpm:
  buildhost: localhost

overrides:
  deb:
    depends: [passwd]
    # No versions: to satisfy one, apt would upgrade Docker's containerd, or replace a package that
    # only provides containerd, and remove the Docker that depends on it.
    recommends: [containerd | containerd.io, runc | crun | containerd.io, iproute2, nftables]
    suggests: [iptables]
    scripts:
      preinstall: packaging/deb/preinst
      postinstall: packaging/deb/postinst
      preremove: packaging/deb/prerm
      postremove: packaging/deb/postrm
  rpm:
    recommends: [(containerd or containerd.io), iproute, nftables]
    scripts:
      preinstall: packaging/rpm/pre
      postinstall: packaging/rpm/post
      preremove: packaging/rpm/preun
      postremove: packaging/rpm/postun

# This list stays last: pack.sh appends the directories of the .rpm.
contents:
  - {src: root/usr/, dst: /usr}
  - {src: root/etc/stellar/config.toml, dst: /etc/stellar/config.toml, type: config|noreplace}
  - {src: root/etc/iproute2/rt_protos.d/stellar.conf, dst: /etc/iproute2/rt_protos.d/stellar.conf, type: config|noreplace}
  - {src: packaging/deb/lintian-overrides, dst: /usr/share/lintian/overrides/stellar, packager: deb, file_info: {mode: 0644}}
