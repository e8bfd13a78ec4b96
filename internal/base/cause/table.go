package cause

// lastRanked is the last code of Kinds that has a place of its own in the output. The findings of all later codes follow
// it in the order of their subjects.
const lastRanked = Quorum

// Kinds has one row for each code and for each status check. `stellar check` prints its findings in this order, so a
// cause stands before its consequences. Callers must not change the table.
var Kinds = []Kind{
	// The host, and the links of its containers.
	{Code: Kernel, Traits: Local | BeforeStart, Report: AsError},
	{Code: UplinkDown, Traits: OnPath | Transient},
	{Code: NodeAddress, Traits: OnPath},
	{Code: AddressDuplicate, Traits: OnPath},
	{Code: BridgeMissing, Traits: Local},
	{Code: BridgeDown, Traits: Local},
	{Code: GatewayMissing, Traits: Local},
	{Code: Forwarding, Traits: OnPath},
	{Code: HostLinkDown, Noun: "container"},
	{Code: HostLinkBridge, Noun: "container"},
	{Code: ContainerLinkDown, Noun: "container"},
	{Code: ContainerAddress, Noun: "container"},
	{Code: ContainerMAC, Noun: "container"},
	{Code: ContainerRoute, Noun: "container"},
	{Code: ContainerNeighbour, Noun: "container"},
	{Code: HostRoute, Noun: "container"},

	// The path to other nodes.
	{Code: Neighbour, Noun: "container", Traits: MixedSubjects},
	{Code: NotAdjacent, Traits: Transient},
	{Code: PeerUnreachable, Scope: SeveralNodes, Traits: Transient},
	{Code: RangeOverlap, Traits: Local},
	{Code: RouteRule, Traits: Local},
	{Code: RouteForeign, Traits: OnPath},
	{Code: RouteMissing, Noun: "route", Traits: OnPath | Transient},
	{Code: RPFilter, Traits: OnPath},

	// Packet filters.
	{Code: XfrmDrop, Traits: OnPath},
	{Code: IngressDrop, Traits: Local},
	{Code: TCDrop},
	{Code: BridgeDrop, Traits: Local},
	{Code: DockerRules, Traits: Transient},
	{Code: BrNetfilter, Traits: OnPath},
	{Code: ForwardDrop, Traits: OnPath},
	{Code: PortFiltered},

	// Tunnels and routers.
	{Code: WireGuard, Scope: SeveralNodes, Traits: OnPath},
	{Code: TunnelKey, Traits: OnPath | Transient},
	{Code: UDPFiltered, Traits: OnPath | Transient},
	{Code: NoRelay, Traits: OnPath | Transient},
	{Code: Unencrypted, Report: AsError},
	{Code: Router, Scope: SeveralNodes, Traits: OnPath},

	// Networks, and what a container needs beyond its link.
	{Code: NetworkFailed, Traits: Local | KeepsReady, Report: AsError},
	{Code: NetworkFull, Report: AsWarning},
	{Code: NetworkName, Report: AsWarning},
	{Code: NetworkApart},
	{Code: PathClosed},
	{Code: AllowFrom, Scope: SeveralNodes},
	{Code: FDB},
	{Code: Masquerade},
	{Code: Guard, Noun: "container", Traits: Local | MixedSubjects},
	{Code: DefaultRoute, Noun: "container"},
	{Code: Sidecar, Noun: "container"},
	{Code: ContainerResolver, Noun: "container"},
	{Code: ContainerDNS, Noun: "container"},
	{Code: PathMTU},

	// Services.
	{Code: FormerNode},
	{Code: ServiceStray},
	{Code: ServiceCrashed},
	{Code: ServiceRestarting},
	{Code: ServiceUnhealthy},
	{Code: ServiceDown},

	// Exits.
	{Code: ExitBypassed},
	{Code: Exit, Traits: Transient},
	{Code: ExitSilent, Traits: Transient},
	{Code: ExitDNS},
	{Code: ExitUnused, Scope: Cluster},

	// Ports.
	{Code: PortForward, Scope: SeveralNodes, Noun: "port"},
	{Code: PortMasquerade, Scope: SeveralNodes},
	{Code: PortDropped},
	{Code: PortSilent, Scope: SeveralNodes},
	{Code: PortShadowed},
	{Code: PortOpen},
	{Code: PortTaken},

	// The machine and the agent.
	{Code: DiskFull},
	{Code: Connections, Traits: Local},
	{Code: DataDir},
	{Code: Clock, Scope: SeveralNodes},
	{Code: CheckStore, Traits: BeforeStart},
	{Code: CheckHistory, Traits: BeforeStart | KeepsReady},
	{Code: CheckRaft, Traits: NormalAfterJoin},
	{Code: CheckMembership, Traits: BeforeStart},
	{Code: CheckCertificate},
	{Code: CheckDNS, Traits: Transient},
	{Code: DNSUnreachable, Noun: "container", Traits: Transient | MixedSubjects},
	{Code: PacketsLost, Traits: Transient},
	{Code: DNSUpstream},
	{Code: SubnetFull},
	{Code: NoCluster},
	{Code: NoLeader, Scope: SeveralNodes, Traits: Transient},
	{Code: ContainerdDown, Traits: Transient},
	{Code: DockerDown, Report: AsError},
	{Code: NoRuntime},
	{Code: AgentDown, Scope: SeveralNodes, Traits: Transient},

	// IPv6 and names.
	{Code: IPv6Host, Traits: Transient},
	{Code: IPv6Peer, Traits: Transient},
	{Code: IPv6Container, Noun: "container", Traits: Transient},
	{Code: IPv4Only},
	{Code: HostNames, Report: AsWarning},
	{Code: NameShadowed, Scope: Cluster},
	{Code: NameShared, Scope: Cluster},
	{Code: RecordTargetGone, Scope: Cluster},

	// Docker, compose and discovery.
	{Code: DockerIgnored, Noun: "container"},
	{Code: DockerUnreadable},
	{Code: DockerHealth, Report: AsWarning},
	{Code: DockerNetwork, Report: AsWarning},
	{Code: DockerPort},
	{Code: DockerRange},
	{Code: ComposeOverride},
	{Code: ComposeSplit},
	{Code: ServiceCopies, Scope: Cluster},
	{Code: MiddlewareMissing, Report: AsError},
	{Code: Discovery, Report: AsWarning},
	{Code: NetworkOverlap, Report: AsWarning},

	// Causes that lead to no other cause.
	{Code: Ptrace},
	{Code: FastPath, Report: AsWarning},
	{Code: Endpoint, Noun: "container"},
	{Code: NotProbed, Traits: Transient},
	{Code: Quorum, Scope: Cluster},

	// The rows below share the last place in the output; see lastRanked.
	{Code: ContainerdVersion},
	{Code: PortClosed},
	{Code: PortUnlisted},
	{Code: DeviceSilent},
	{Code: Networkd},
	{Code: NetworkManager},
	{Code: ServiceStopped},
	{Code: NeighbourTable},
	{Code: HostFilter},
	{Code: ContainerFilter, Noun: "container"},
	{Code: NameAnswer},
	{Code: OtherLAN},
	{Code: Macvlan},

	// Status checks.
	{Code: CheckAgent},
	{Code: CheckContainerd},
	{Code: CheckHold},
	{Code: CheckAddresses},
	{Code: CheckMode, Traits: KeepsReady},
	{Code: CheckEndpoints},
	{Code: CheckNetwork, Traits: NormalAfterJoin},
	{Code: CheckNetworkReclaimed},
	{Code: CheckExternalServices},
	{Code: CheckDockerPending},
	{Code: CheckRecentJoin},
	{Code: CheckClusterJoin, Traits: KeepsReady},
	{Code: CheckListedWorker, Scope: SeveralNodes, Report: AsWarning},
	{Code: CheckServers},
	{Code: CheckRestore, Traits: BeforeStart},
	{Code: CheckReclaim},
	{Code: CheckClientsLost},

	// Status checks whose names package api declares.
	{Code: "ready"},
	{Code: "leader", Traits: NormalAfterJoin},
	{Code: "encryption", Traits: KeepsReady, Report: Never},
	{Code: "ipv6", Traits: KeepsReady | NormalAfterJoin, Report: Never},
	{Code: "backup"},
}
