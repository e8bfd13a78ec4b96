package runline

import (
	"strings"
	"testing"
)

// TestCtr checks the text of the commands.
func TestCtr(t *testing.T) {
	t.Parallel()
	const pull, run, nginx = "sudo ctr image pull ", "\nsudo ctr run " + ours, "docker.io/library/nginx:latest"
	host := Host{
		CtrHelp: "--rm  x\n--detach, -d  x\n--env value\n--mount value\n--cap-add value\n--cap-drop value\n--runtime value\n--userns value",
		Exists:  func(path string) bool { return path == "/srv" },
	}
	for _, tt := range []struct{ in, want, obstacles string }{
		{in: "nginx", want: pull + nginx + run + "true " + nginx + " nginx"},
		{in: "--rm=false docker.io/nginx", want: pull + nginx + run + "true " + nginx + " nginx"},
		{in: "-d --name web -p 8080:80 -p 53 --net a --net b -v /srv:/data:ro -e A=it's --entrypoint sh ghcr.io/me/app:1 -c $A",
			want: pull + "ghcr.io/me/app:1" + run + `a,b --label stellar.io/publish=8080:80,53 --detach --mount type=bind,src=/srv,dst=/data,options=rbind:ro --env 'A=it'"'"'s' ghcr.io/me/app:1 web sh -c '$A'`},
		{in: "-n prod --pull never --network host --cap-add net_admin,CAP_NET_RAW me/app@sha256:0",
			want: "sudo ctr --namespace prod run --net-host --cap-add CAP_NET_ADMIN --cap-add CAP_NET_RAW docker.io/me/app@sha256:0 app"},
		{in: "redis --appendonly yes", obstacles: "arguments to the image's entrypoint (give the entrypoint with --entrypoint)"},
		{in: "-d --rm --memory 1g -P -u 7 nginx", obstacles: "--memory; --publish-all; --rm; --user"},
		{in: "-v data:/data -v /new:/new -v /srv:/srv:z -v /srv nginx", obstacles: "--volume /new:/new; --volume /srv; --volume /srv:/srv:z; --volume data:/data"},
		{in: "--cap-drop all -e HOME --runtime crun --net bridge --name a__b nginx", obstacles: "--cap-drop all; --env HOME; --network bridge; --runtime crun; the name a__b"},
	} {
		commands, obstacles, err := parse(t, tt.in).Ctr(host)
		if got := strings.Join(commands, "\n"); err != nil || got != tt.want || strings.Join(obstacles, "; ") != tt.obstacles {
			t.Errorf("%s:\n got %s\nwant %s\n%q %v", tt.in, got, tt.want, obstacles, err)
		}
	}
}
