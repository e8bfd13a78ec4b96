package provision

// serviceFunctions defines shell functions that work under systemd and under OpenRC:
//   - agent_service VERB starts, stops or restarts the agent.
//   - agent_failure prints why the agent has failed.
//   - enable_service NAME starts a service now and at each boot.
//
// OpenRC reports a start as successful although the agent exits at once, so agent_service waits for the agent's answer.
// Without --nodeps, OpenRC would also stop the services that need the agent.
const serviceFunctions = `if [ -d /run/systemd/system ]; then
	agent_service() { systemctl "$1" stellar; }
	agent_log() { journalctl -u stellar -n 20 -o cat; }
	enable_service() { systemctl enable --quiet --now "$1"; }
else
	agent_service() {
		[ "$1" = start ] || rc-service --quiet --ifstarted --nodeps stellar stop || return
		[ "$1" != stop ] || return 0
		rc-service --quiet stellar start || return
		waited=0
		until stellar agent log-level >/dev/null 2>&1; do
			[ $((waited += 1)) -le 30 ] || return 1
			sleep 1
		done
	}
	agent_log() { tail -n 20 /var/log/stellar.log; }
	enable_service() { rc-update --quiet add "$1" default && rc-service --quiet "$1" start; }
fi
agent_failure() { agent_log | grep '^stellar: ' | tail -n 1 >&2; }
`
