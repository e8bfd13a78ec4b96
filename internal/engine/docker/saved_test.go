package docker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// splitShop returns the placements of a project that runs db on this machine and web on another machine.
func splitShop() []api.Placement {
	return []api.Placement{
		{Project: "shop", Node: "home", Local: true, Recorded: true, Joined: true, Services: []string{"db"}},
		{Project: "shop", Node: "cloud", Recorded: true, Joined: true, Services: []string{"web"}},
	}
}

// inShop changes into a directory with the given compose.yaml and compose.override.yaml, and prepares a command there.
// The fake docker program reports that the profiles enable only db. The returned buffer captures the warnings.
func inShop(t *testing.T, project, override string, args ...string) (*Compose, *strings.Builder) {
	t.Helper()
	fake, stderr := upWith(t, `case "$*" in
network*) echo '1|false||shop-default|shop_default' ;;
*'config --services') echo db ;;
compose*config*) cat compose.yaml ;;
esac`, nil)
	t.Chdir(filepath.Dir(fake.path))
	t.Setenv("COMPOSE_FILE", "")
	t.Setenv("COMPOSE_PATH_SEPARATOR", "")
	env := fake.env
	env.Getenv, env.Say = os.Getenv, t.Logf
	env.Warn = func(format string, args ...any) { fmt.Fprintf(stderr, format+"\n", args...) }
	c, err := NewCompose(env, fake.path, args)
	err = errors.Join(err, os.WriteFile("compose.yaml", []byte(project), 0o600), os.WriteFile("compose.override.yaml", []byte(override), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return c, stderr
}

func TestWarningAboutUsersOverride(t *testing.T) {
	const own = "services: {db: {restart: always}}\n"
	for _, tt := range []struct{ name, db, web, want string }{
		{"no profiles", "networks: {default: {}}", "", "would start the services of other machines"},
		{"profiles", "profiles: [home], networks: {default: {}}", "profiles: [cloud]", ""},
		{"profiles and a link", "profiles: [home], networks: {default: {}}, links: ['web:front']", "profiles: [cloud]", "would remove the labels"},
		{"profiles and a connected network", "profiles: [home], networks: {fixed: {}}", "profiles: [cloud]", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			project := fmt.Sprintf("{name: shop, services: {db: {%s}, web: {%s}}, networks: {default: {name: shop_default}, fixed: {name: shop_fixed}}}", tt.db, tt.web)
			c, warnings := inShop(t, project, own, "up", "db")
			ctx := t.Context()
			if err := errors.Join(c.load(ctx), c.readNetworks(ctx), c.locate(ctx, splitShop(), false, nil)); err != nil {
				t.Fatal(err)
			}
			c.cluster.ReadProfiles(ctx)
			saved := c.saveSelection(ctx, c.wholeProject(ctx))
			if got := warnings.String(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("warnings %q, want %q", got, tt.want)
			}
			if text, err := os.ReadFile("compose.override.yaml"); string(text) != own || saved != "" {
				t.Errorf("saved %q; the user's override is %q, %v", saved, text, err)
			}
		})
	}
}
