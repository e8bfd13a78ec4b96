package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/observe/web"
)

func (a *app) webCommand() *cobra.Command {
	var flags agentFlags
	cmd := &cobra.Command{
		Use: "web", Short: "Print the URL of this node's web page", Args: cobra.NoArgs,
		Long: "The page is read-only and is served only to this machine. To enable it, set web.listen in\n" +
			"the configuration file. The URL contains an access token: treat it like a password.\n\n" +
			"To open the page from another computer, forward its port by SSH, as with\n" +
			"`ssh -L 9643:127.0.0.1:9643 USER@HOST`, and open the same URL there.\n\n" +
			"To replace the token, delete web-token in the data directory, and restart the agent. The page\n" +
			"shows only its own node's probes; `stellar check --all-nodes` tests all paths.",
		Example: "  stellar web",
	}
	flags.add(cmd, "data-dir")
	return a.attach(cmd, callTimeout, func(ctx context.Context, _ []string, stdout, stderr io.Writer) error {
		cfg, err := flags.resolve(a)
		if err != nil {
			return err
		}
		listen := cfg.Web.Listen
		if !listen.IsValid() {
			return api.Errorf(api.CodeNotFound, "the web page is disabled: web.listen is not set").
				WithHint("enable it: " + hint.SetConfig("web.listen", "127.0.0.1:9643").Quoted())
		}
		token, err := web.ReadToken(filepath.Join(cfg.DataDir, web.TokenFile))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return api.Errorf(api.CodeUnreachable, "the agent has not created the web token yet").WithHint("restart the agent: " + hint.Restart(hint.Agent).Quoted())
		case errors.Is(err, fs.ErrPermission):
			return api.Errorf(api.CodeDenied, "%w", err).WithHint("run it as root")
		case err != nil:
			return err
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp4", listen.String())
		if err != nil {
			return api.Errorf(api.CodeUnreachable, "the web page does not answer: %w", err).WithHint(hint.Status(hint.Agent).Quoted() + " shows whether the agent runs")
		}
		_ = conn.Close()
		url := web.URL(listen, token)
		if a.output == formatJSON {
			return printJSON(stdout, "WebPage", struct {
				URL string `json:"url"`
			}{url})
		}
		_, err = fmt.Fprintln(stdout, url)
		// SSH_CONNECTION cannot tell whether the user has logged in by SSH, because sudo removes that variable.
		if isTerminal(stderr) {
			fmt.Fprintln(stderr, webTunnelNote(listen))
		}
		return err
	})
}

// webTunnelNote says how to reach the page from another computer. The tunnel listens at the page's own address, so that
// the printed URL works there unchanged.
func webTunnelNote(listen netip.AddrPort) string {
	forward := fmt.Sprintf("%d:%s", listen.Port(), listen)
	if listen.Addr() != netip.AddrFrom4([4]byte{127, 0, 0, 1}) {
		forward = listen.Addr().String() + ":" + forward
	}
	return "To open the page from another computer, type `ssh -L " + forward + " USER@HOST` there, and then open the same URL."
}
