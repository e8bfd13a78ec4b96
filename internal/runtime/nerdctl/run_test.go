package nerdctl

import (
	"strings"
	"testing"
)

const ours = "--label stellar.io/network="

func TestWithNetwork(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ in, want, reason string }{
		{"nginx", ours + "true --network none nginx", ""},
		{"-d --name web -p 80:80 --network staging nginx", ours + "staging --network none -d --name web -p 80:80 nginx", ""},
		{"--net=staging -it alpine sh --network x -d", ours + "staging --network none -i -t alpine sh --network x -d", ""},
		{"-dp 80:80 nginx -v", ours + "true --network none -d -p 80:80 nginx -v", ""},
		{"-p80:80 -e=A=b nginx", ours + "true --network none -p80:80 -e=A=b nginx", ""},
		{"--rm=false --init nginx", ours + "true --network none --rm=false --init nginx", ""},
		{"--entrypoint --network nginx", ours + "true --network none --entrypoint --network nginx", ""},
		{"-n prod -- nginx", ours + "true --network none -n prod nginx", ""},
		{"--network staging,bridge nginx", ours + "staging --network bridge nginx", ""},
		{"-l stellar.io/network=prod nginx", ours + "true --network none -l stellar.io/network=prod nginx", ""},
		{"--network host nginx", "--network host nginx", ""},
		{"--net none nginx", "--net none nginx", ""},
		{"--network bridge -d nginx", "--network bridge -d nginx", ""},
		{"--network container:web nginx", "--network container:web nginx", ""},
		{"--network a --network b nginx", "", "type --network a or --network b"},
		{"-d --name", "", "--name needs a value"},
	} {
		r, err := ParseRun(strings.Fields(tt.in))
		var got []string
		if err == nil {
			got, err = r.WithNetwork()
		}
		if text := strings.Join(got, " "); text != tt.want || (err != nil) != (tt.reason != "") || err != nil && !strings.Contains(err.Error(), tt.reason) {
			t.Errorf("%s:\n got %s, %v\nwant %s, %s", tt.in, text, err, tt.want, tt.reason)
		}
	}
}

func TestCtr(t *testing.T) {
	t.Parallel()
	const pull, run = "sudo ctr image pull ", "sudo ctr run " + ours
	for _, tt := range []struct {
		in      []string
		want    string
		missing string
	}{
		{[]string{"nginx"}, pull + "docker.io/library/nginx:latest\n" + run + "true docker.io/library/nginx:latest nginx", ""},
		{[]string{"-d", "--rm", "--name", "web", "-p", "8080:80", "-p", "53:53/udp", "--network", "staging", "-v", "/srv:/data:ro", "-e", "A=it's", "ghcr.io/me/app:1", "sh", "-c", "echo $A"},
			pull + "ghcr.io/me/app:1\n" + run + "staging --label stellar.io/publish=8080:80/tcp,53:53/udp --detach --mount type=bind,src=/srv,dst=/data,options=rbind:ro --env 'A=it'\\''s' ghcr.io/me/app:1 web sh -c 'echo $A'", "--rm"},
		{[]string{"-n", "prod", "--memory", "1g", "--network", "host", "me/app@sha256:0"},
			"sudo ctr --namespace prod image pull docker.io/me/app@sha256:0\nsudo ctr --namespace prod run --net-host docker.io/me/app@sha256:0 app", "--memory"},
	} {
		r, err := ParseRun(tt.in)
		if err != nil {
			t.Fatal(err)
		}
		commands, missing, err := r.Ctr()
		if got := strings.Join(commands, "\n"); err != nil || got != tt.want || strings.Join(missing, " ") != tt.missing {
			t.Errorf("%q:\n got %s\nwant %s\n%v %v", tt.in, got, tt.want, missing, err)
		}
	}
}
