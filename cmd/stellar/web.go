package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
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
			"the configuration file. The URL contains an access token: treat it like a password.",
		Example: "  stellar web",
	}
	flags.add(cmd, "data-dir")
	return a.attach(cmd, callTimeout, func(ctx context.Context, _ []string, stdout, _ io.Writer) error {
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
		return err
	})
}
