package cause

// lastRanked is the last code of Kinds that has a place of its own in the output. The findings of all later codes follow
// it in the order of their subjects.
const lastRanked = Quorum

// Kinds has one row for each code and for each status check. `stellar check` prints its findings in this order, so a
// cause stands before its consequences. Callers must not change the table.
var Kinds = []Kind{
	// The host, and the links of its containers.
	{Code: Kernel, Traits: Local | BeforeStart, Report: AsError, Meaning: "The kernel is too old, lacks a module, or refuses a rule. A host in a container " +
		"needs the module on its own host. Without the bridge modules, set `mode` to `routed` before the node joins."},
	{Code: UplinkDown, Traits: OnPath | Transient, Meaning: "The host's interface to the other nodes is down."},
	{Code: NodeAddress, Traits: OnPath, Meaning: "The host lacks the node's address, the node does not listen at the address that it advertises, or a " +
		"setting matches no address. Restore the address, or set `advertise` or `listen`."},
	{Code: AddressDuplicate, Traits: OnPath, Meaning: "Two machines have the same IP address."},
	{Code: BridgeMissing, Traits: Local, Meaning: "Stellar's bridge is gone."},
	{Code: BridgeDown, Traits: Local, Meaning: "Stellar's bridge is down."},
	{Code: GatewayMissing, Traits: Local, Meaning: "The host lacks the containers' gateway address."},
	{Code: Forwarding, Traits: OnPath, Meaning: "IP forwarding is switched off."},
	{Code: HostLinkDown, Noun: "container", Meaning: "The host's end of a container's veth pair is down."},
	{Code: HostLinkBridge, Noun: "container", Meaning: "The host's end of a container's veth pair is not on Stellar's bridge."},
	{Code: ContainerLinkDown, Noun: "container", Meaning: "The interface inside a container is down."},
	{Code: ContainerAddress, Noun: "container", Meaning: "The address inside a container was changed."},
	{Code: ContainerMAC, Noun: "container", Meaning: "The MAC address inside a container was changed."},
	{Code: ContainerRoute, Noun: "container", Meaning: "A container lacks a route or a source rule."},
	{Code: ContainerNeighbour, Noun: "container", Meaning: "A neighbour entry inside a container is wrong or missing."},
	{Code: HostRoute, Noun: "container", Meaning: "The host's route to a container is missing or wrong."},

	// The path to other nodes.
	{Code: Neighbour, Noun: "container", Traits: MixedSubjects, Meaning: "A neighbour entry of the host is wrong or missing."},
	{Code: NotAdjacent, Traits: Transient, Meaning: "Another node announces an address that is not on a common link."},
	{Code: PeerUnreachable, Scope: SeveralNodes, Traits: Transient,
		Meaning: "Another machine is off or cut off, or a control node has a new address. Type `stellar check` there too, because its firewall causes the same symptoms."},
	{Code: RangeOverlap, Traits: Local, Meaning: "The host uses addresses of the cluster's range. For another subnet, leave the cluster and join again."},
	{Code: RouteRule, Traits: Local,
		Meaning: "Another program's policy rule redirects packets, as a VPN's exit node does, or a published port answers through the wrong uplink."},
	{Code: RouteForeign, Traits: OnPath, Meaning: "Another program's route redirects the packets for a node's subnet."},
	{Code: RouteMissing, Noun: "route", Traits: OnPath | Transient, Meaning: "The route to another node's subnet is missing."},
	{Code: RPFilter, Traits: OnPath, Meaning: "The reverse path filter drops replies."},

	// Packet filters.
	{Code: XfrmDrop, Traits: OnPath, Meaning: "An IPsec policy drops packets."},
	{Code: IngressDrop, Traits: Local, Meaning: "A firewall rule drops packets as they enter an interface."},
	{Code: TCDrop, Meaning: "A tc filter drops packets."},
	{Code: BridgeDrop, Traits: Local, Meaning: "A firewall rule for bridges drops packets."},
	{Code: DockerRules, Traits: Transient, Meaning: "Docker's own firewall rules are gone, as after a flush of the ruleset. Only a restart of dockerd restores them, " +
		"which stops its containers unless it has `live-restore`. Before Docker 28, the fix also sets the policy of FORWARD to DROP; omit that on a router."},
	{Code: BrNetfilter, Traits: OnPath, Meaning: "`br_netfilter` passes bridged packets to a firewall that drops them."},
	{Code: ForwardDrop, Traits: OnPath,
		Meaning: "The host's firewall drops forwarded packets, of IPv4 or IPv6. For IPv6, that also cuts the traffic within one bridge."},
	{Code: PortFiltered, Meaning: "A firewall closes port 9640/tcp, or bans a node's address. Look at your provider's firewall too."},

	// Tunnels and routers.
	{Code: WireGuard, Scope: SeveralNodes, Traits: OnPath, Meaning: "The host has no WireGuard, or another program uses the name of the tunnel's interface."},
	{Code: TunnelKey, Traits: OnPath | Transient, Meaning: "Two machines have the same WireGuard key, or the other nodes lack this node's key."},
	{Code: UDPFiltered, Traits: OnPath | Transient, Meaning: "A firewall closes port 9640/udp, or bans a node's address. Look at your provider's firewall too."},
	{Code: NoRelay, Traits: OnPath | Transient,
		Meaning: "Two nodes are behind NATs, and no node has a public address. Forward port 9640 on one home router, and set `advertise` there."},
	{Code: Unencrypted, Report: AsError, Meaning: "Two nodes with public addresses send plain packets, because an older cluster has never stored the setting " +
		"`encrypt`. Give all nodes WireGuard and an open 9640/udp, and type `stellar cluster set encrypt=auto`."},
	{Code: Router, Scope: SeveralNodes, Traits: OnPath, Meaning: "The infrastructure router is down, or lacks the route to a node's subnet."},

	// Networks, and what a container needs beyond its link.
	{Code: NetworkFailed, Traits: Local | KeepsReady, Report: AsError, Meaning: "The node cannot set up a network in the kernel. If that lasts, remove the network."},
	{Code: NetworkFull, Report: AsWarning, Meaning: "The node has no subnet in a network that cannot grow. Type `stellar network set NETWORK --add-subnet RANGE`."},
	{Code: NetworkName, Report: AsWarning, Meaning: "A network has a reserved name."},
	{Code: NetworkApart, Meaning: "The containers are in different networks, or their network is internal."},
	{Code: PathClosed, Meaning: "Stellar does not open the traced path, such as one from a container to another machine's own ports."},
	{Code: AllowFrom, Scope: SeveralNodes,
		Meaning: "For `trace`: the network or the forwarded port does not admit the source. For `check`: a network admits any source, and the node has a public address."},
	{Code: FDB, Meaning: "The bridge sends a container's frames to the wrong port."},
	{Code: Masquerade, Meaning: "Stellar's rule that masquerades outgoing traffic is gone, or another program's rule changes a container's source address."},
	{Code: Guard, Noun: "container", Traits: Local | MixedSubjects, Meaning: "Stellar's filter of source addresses, or of `--allow-from`, is incomplete."},
	{Code: DefaultRoute, Noun: "container", Meaning: "The host or a container has no default route, or two, or the host has only IPv6. If there is nothing " +
		"outside, set `masquerade` to `false`. A host that forwards IPv6 needs `accept_ra=2` on its uplink to learn its route."},
	{Code: Sidecar, Noun: "container",
		Meaning: "A container with `network_mode: service:` has no network, because its main container has restarted or is gone. Give it a `restart` policy."},
	{Code: ContainerResolver, Noun: "container",
		Meaning: "A container lacks Stellar's `/etc/resolv.conf`. To keep its own file, give it the label `stellar.io/dns=false`."},
	{Code: ContainerDNS, Noun: "container", Meaning: "A compose service lacks the rules that make 127.0.0.11 answer, as after `nft flush ruleset` inside it."},
	{Code: PathMTU, Meaning: "Something between two nodes loses large packets, or the uplink's MTU has shrunk."},

	// Services.
	{Code: FormerNode, Meaning: "A removed node still has the addresses of this machine's containers, as after a reset and a new join."},
	{Code: ServiceStray, Meaning: "A copy of a service runs on a machine that does not have the service's data."},
	{Code: ServiceCrashed, Meaning: "A compose service has exited with an error, or does not start."},
	{Code: ServiceRestarting, Meaning: "A compose service exits again and again, and its restart policy starts it."},
	{Code: ServiceUnhealthy, Meaning: "The health check of a compose service fails."},
	{Code: ServiceDown, Meaning: "A service has no ready replica. `stellar service ls -o wide` shows the reason for each replica."},

	// Exits.
	{Code: ExitBypassed, Meaning: "Containers use their own node's address although their network has an exit: the Docker network is not connected, or the " +
		"project was renamed and its exit has stayed with the former network."},
	{Code: Exit, Traits: Transient, Meaning: "A network has no internet, because its exit cannot work: the exit node was removed, no tunnel leads there, " +
		"rules are missing, or a container's default route avoids the host, as with macvlan."},
	{Code: ExitSilent, Traits: Transient, Meaning: "The exit node does not answer a probe through the tunnel."},
	{Code: ExitDNS, Meaning: "A container's resolver answers the host's query for `example.net`, but not the same query through the exit."},
	{Code: ExitUnused, Scope: Cluster, Meaning: "An exit is still set for a deleted network, and will apply to a new network of that name."},

	// Ports.
	{Code: PortForward, Scope: SeveralNodes, Noun: "port", Meaning: "A forwarded port leads nowhere: nothing answers at the target's port, the pinned target " +
		"is gone, its node is dead, the path is refused, or the kernel refuses the rules."},
	{Code: PortMasquerade, Scope: SeveralNodes, Meaning: "A forwarded port is closed, because its target would see a private address in place of each visitor's."},
	{Code: PortDropped, Meaning: "A firewall drops the packets for a published or forwarded port."},
	{Code: PortSilent, Scope: SeveralNodes, Meaning: "The probe of a forwarded port gets no answer, or one of its two nodes is not ready for it."},
	{Code: PortShadowed,
		Meaning: "A program listens at a port that leads to a container, another program's NAT rule forwards that port, or a forwarded port hides a published one."},
	{Code: PortOpen, Meaning: "A database answers everyone who reaches the host."},
	{Code: PortTaken, Meaning: "Another program uses a port of the agent. Change `listen` or `metrics-listen`."},

	// The machine and the agent.
	{Code: DiskFull, Meaning: "The data directory's file system is full."},
	{Code: Connections, Traits: Local, Meaning: "The kernel's connection tracking table is too small."},
	{Code: DataDir, Meaning: "The data directory is read-only, or has wrong permissions."},
	{Code: Clock, Scope: SeveralNodes, Meaning: "The clocks of two nodes differ."},
	{Code: CheckStore, Traits: BeforeStart, Meaning: "Status check: The node can write its store to the disk."},
	{Code: CheckHistory, Traits: BeforeStart | KeepsReady,
		Meaning: "Status check: The leader has all changes that this node has applied. It fails after a control node was rolled back."},
	{Code: CheckRaft, Traits: NormalAfterJoin, Meaning: "Status check: The node takes part in Raft, or receives the state from a control node."},
	{Code: CheckMembership, Traits: BeforeStart, Meaning: "Status check: The node is still a member, and has had contact with a leader. If a machine that " +
		"was restored from a backup has taken its place, type `stellar agent reset`."},
	{Code: CheckCertificate, Meaning: "Status check: The node's certificate is valid."},
	{Code: CheckDNS, Traits: Transient, Meaning: "Status check: The node's DNS server answers."},
	{Code: DNSUnreachable, Noun: "container", Traits: Transient | MixedSubjects,
		Meaning: "Containers' DNS queries get no answer: a firewall drops them, or the DNS server is down."},
	{Code: PacketsLost, Traits: Transient, Meaning: "Probes vanish, although every hop looks right. If ping passes and TCP does not, a stateful firewall may " +
		"see only one direction. A provider may also filter source addresses."},
	{Code: DNSUpstream, Meaning: "A resolver of the host is down, or fails every query."},
	{Code: SubnetFull, Meaning: "The node has no free address. Delete containers, or start them on another node."},
	{Code: NoCluster, Meaning: "The machine has not created or joined a cluster, or was reset."},
	{Code: NoLeader, Scope: SeveralNodes, Traits: Transient,
		Meaning: "Most voters do not answer. Start them, and open their ports. Use `stellar raft recover` only if they are lost for good."},
	{Code: ContainerdDown, Traits: Transient, Meaning: "containerd does not answer. If it has another socket, set `containerd.address`."},
	{Code: DockerDown, Report: AsError, Meaning: "dockerd does not run, although this machine's Docker networks or containers have been in the cluster. If " +
		"you have removed Docker, type `stellar docker disconnect NETWORK` or `stellar service forget PROJECT`, and restart the agent."},
	{Code: NoRuntime, Meaning: "runc is missing or too old. Correct `BinaryName` in containerd's configuration, or `STELLAR_RUNC_RUNTIME`."},
	{Code: AgentDown, Scope: SeveralNodes, Traits: Transient, Meaning: "An agent does not answer. Restart it, and read its log."},

	// IPv6 and names.
	{Code: IPv6Host, Traits: Transient,
		Meaning: "The host has IPv6 disabled, or the kernel has refused an IPv6 rule. Set the sysctl `net.ipv6.conf.all.disable_ipv6` to 0."},
	{Code: IPv6Peer, Traits: Transient, Meaning: "IPv4 reaches a node, and IPv6 does not."},
	{Code: IPv6Container, Noun: "container", Traits: Transient,
		Meaning: "A container has no IPv6 address, because it has IPv6 disabled or an MTU below 1280. Recreate it without that setting."},
	{Code: IPv4Only, Meaning: "The program behind a published port listens on `0.0.0.0`, and so refuses IPv6 clients. You can publish the port for IPv4 alone."},
	{Code: HostNames, Report: AsWarning,
		Meaning: "systemd-resolved runs, but lacks Stellar's domain. To do without names on the host, set `dns.systemd-resolved` to `false`."},
	{Code: NameShadowed, Scope: Cluster, Meaning: "A container has the name of a record of `stellar dns set`, or a network has the name of the record's last " +
		"label. Rename it, or type `stellar dns rm NAME`."},
	{Code: NameShared, Scope: Cluster, Meaning: "A name has no address, because unrelated containers have it, or because a record points to such a name. If " +
		"they are replicas, give them the label `stellar.io/service`."},
	{Code: RecordTargetGone, Scope: Cluster,
		Meaning: "A record of `stellar dns set` has no address, because its pinned target is gone. Start the target, or set the record again."},

	// Docker, compose and discovery.
	{Code: DockerIgnored, Noun: "container", Meaning: "A Docker container asks for a network, but the agent ignores Docker's containers."},
	{Code: DockerUnreadable, Meaning: "The agent cannot read the labels in Docker's files."},
	{Code: DockerHealth, Report: AsWarning, Meaning: "Docker's socket has never answered the agent, so health checks are ignored."},
	{Code: DockerNetwork, Report: AsWarning,
		Meaning: "A Docker network does not reach other machines, is suspended, differs from the compose file, or was left half replaced. See `stellar docker ls`."},
	{Code: DockerPort, Meaning: "A Docker container does not start, because Stellar listens at a port that it publishes. Change Stellar's port in the configuration."},
	{Code: DockerRange, Meaning: "A firewall rule names Docker's addresses, and so misses a network that has Stellar's."},
	{Code: ComposeOverride, Meaning: "A container of a compose project lacks Stellar's networks, or the project's override file is missing, outdated or from " +
		"another machine. The label `stellar.io/network=false` keeps a service out. Ignore the finding while you uninstall Stellar."},
	{Code: ComposeSplit, Meaning: "Services on different machines rely on a setting that works only on one host."},
	{Code: ServiceCopies, Scope: Cluster, Meaning: "A service with a volume runs on several machines, or two machines have added a service at the same time. " +
		"To keep all copies, type `stellar compose up -d SERVICE` on each machine."},
	{Code: MiddlewareMissing, Report: AsError, Meaning: "A Traefik router's middleware is unavailable, is defined differently on several machines, or is " +
		"missing in Traefik's files. Copy its labels to the router's container, under a unique name."},
	{Code: Discovery, Report: AsWarning, Meaning: "A discovery socket is gone, may be out of date, or omits a container. The code also reports two machines " +
		"with the same Traefik rule or project, and a Traefik that is outside the network or has a malformed file."},
	{Code: NetworkOverlap, Report: AsWarning, Meaning: "A network is unavailable on this node, because an interface of the host has addresses in its range."},

	// Causes that lead to no other cause.
	{Code: Ptrace, Meaning: "The agent cannot pause a program until its network is up. Give it `CAP_SYS_PTRACE`, or set `hold.enabled` to `false`."},
	{Code: FastPath, Report: AsWarning, Meaning: "The kernel refuses the fast path or a part of it. That traffic takes the ordinary path."},
	{Code: Endpoint, Noun: "container", Meaning: "A container is `rejected` or `retrying`. `stellar endpoint inspect NAME` has the details."},
	{Code: NotProbed, Traits: Transient,
		Meaning: "A node cannot create a temporary endpoint, so its paths get no probes. If its subnet is full, remove stopped containers."},
	{Code: Quorum, Scope: Cluster,
		Meaning: "A voter does not answer or stores no new entries, so the cluster tolerates fewer failures. Repair that node before you stop another."},

	// The rows below share the last place in the output; see lastRanked.
	{Code: ContainerdVersion, Meaning: "containerd is too old."},
	{Code: PortClosed, Meaning: "The destination of a trace, or an external service, refuses the connection."},
	{Code: PortUnlisted, Meaning: "The port is not among the ports of an external service."},
	{Code: DeviceSilent, Meaning: "The device of an external service is off, has another address, or drops the connection."},
	{Code: Networkd, Meaning: "systemd-networkd removes Stellar's routes or interfaces."},
	{Code: NetworkManager, Meaning: "NetworkManager removes Stellar's routes or interfaces."},
	{Code: ServiceStopped, Meaning: "The traced service is stopped, paused or finished, or has no container."},
	{Code: NeighbourTable, Meaning: "The kernel's neighbour table is too small."},
	{Code: HostFilter, Meaning: "The host's firewall drops packets for the host itself."},
	{Code: ContainerFilter, Noun: "container", Meaning: "A firewall inside a container drops packets, or a container in a connected network has lost " +
		"Stellar's rules. Restart a VPN container that ran before `stellar docker connect`."},
	{Code: NameAnswer, Meaning: "The resolver of a trace's source answers the name with another address."},
	{Code: OtherLAN, Meaning: "The traced address is on the LAN of another node."},
	{Code: Macvlan, Meaning: "The address belongs to a container in a macvlan or ipvlan network, which its own host cannot reach."},

	// Status checks.
	{Code: CheckAgent, Meaning: "Status check: The agent answers."},
	{Code: CheckContainerd, Meaning: "Status check: The agent reaches containerd."},
	{Code: CheckHold, Meaning: "Status check: The agent can pause a new container's program until its network is up. It also names containers that started too early."},
	{Code: CheckAddresses, Meaning: "Status check: The node's subnet has free addresses."},
	{Code: CheckMode, Traits: KeepsReady, Meaning: "Status check: The node attaches containers in the configured mode."},
	{Code: CheckEndpoints, Meaning: "Status check: No container is `rejected` or `retrying`."},
	{Code: CheckNetwork, Traits: NormalAfterJoin, Meaning: "Status check: The node has its routes and paths to the other nodes."},
	{Code: CheckNetworkReclaimed, Meaning: "Status check: It lists the networks that a backup lacked, and that a node has brought back."},
	{Code: CheckExternalServices, Meaning: "Status check: The node's record of its external services is intact."},
	{Code: CheckDockerPending, Meaning: "Status check: Docker has the networks that were created with `--docker`."},
	{Code: CheckRecentJoin, Meaning: "Status check: It only says that other warnings may be due to a recent join."},
	{Code: CheckClusterJoin, Traits: KeepsReady, Meaning: "Status check: It fails if two clusters have formed from one `cluster.join`."},
	{Code: CheckListedWorker, Scope: SeveralNodes, Report: AsWarning, Meaning: "Status check: It warns if a machine in `cluster.join` is a worker."},
	{Code: CheckServers, Meaning: "Status check: An infrastructure router reaches a control node."},
	{Code: CheckRestore, Traits: BeforeStart, Meaning: "Status check: It reports a `stellar cluster restore` that is not finished."},
	{Code: CheckReclaim, Meaning: "Status check: It lists the nodes that have not claimed their subnets after a restore or a recovery. If a node cannot " +
		"claim one, remove what the message names, or upgrade that node."},
	{Code: CheckClientsLost, Meaning: "Status check: It lists the laptops and phones that are newer than a restored backup, and so cut off."},

	// Status checks whose names package api declares.
	{Code: "ready", Meaning: "Status check: The agent has started, and the node has its subnet."},
	{Code: "leader", Traits: NormalAfterJoin, Meaning: "Status check: A leader answers."},
	{Code: "encryption", Traits: KeepsReady, Report: Never, Meaning: "Status check: With `encrypt=always`, the tunnel reaches every node."},
	{Code: "ipv6", Traits: KeepsReady | NormalAfterJoin, Report: Never, Meaning: "Status check: IPv6 works on this node."},
	{Code: "backup", Meaning: "Status check: It only reminds you that a cluster with one voter has no backup."},
}
