package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

const defaultAdmin = "127.0.0.1:7947"

// nodeCommand holds the flags and the client setup shared by the commands that call a running
// node's admin API.
type nodeCommand struct {
	*program
	address, tokenFile string
	timeout            time.Duration
	sendsToken         bool
	tokenSource        string // the file that token has read
}

// withFlags adds the flags that locate the node to cmd, and --json.
func (a *nodeCommand) withFlags(cmd *cobra.Command) *cobra.Command {
	a.withConfig(cmd)
	a.withAddress(cmd)
	a.withToken(cmd)
	cmd.Flags().DurationVar(&a.timeout, "timeout", 5*time.Second, "request timeout")
	return a.withJSON(cmd)
}

func (a *nodeCommand) withAddress(cmd *cobra.Command) {
	cmd.Flags().StringVar(&a.address, "admin", "", fmt.Sprintf("admin `ADDRESS`: HOST:PORT or unix:/PATH (env %s; default admin.listen in --config, or %s)", config.EnvAdmin, defaultAdmin))
}

func (a *nodeCommand) withToken(cmd *cobra.Command) {
	a.sendsToken = true
	cmd.Flags().StringVar(&a.tokenFile, "token-file", "", fmt.Sprintf("admin token `FILE` (env %s; default admin.token_file in --config)", config.EnvTokenFile))
}

func (p *program) withJSON(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&p.json, "json", false, "print JSON instead of text")
	return cmd
}

// token reads the admin token from a file. The file's path comes from --token-file, or else from
// the environment, or else from the argument otherwise. It returns "" if there is no path.
func (a *nodeCommand) token(otherwise string) (string, error) {
	a.tokenSource = cmp.Or(a.tokenFile, a.getenv(config.EnvTokenFile), otherwise)
	if a.tokenSource == "" {
		return "", nil
	}
	return config.ReadToken(a.tokenSource)
}

// locate returns the node's admin address and token. Flags take precedence over environment
// variables, and an explicit address over the address in a configuration file.
func (a *nodeCommand) locate() (address, token string, err error) {
	address, named := a.address, len(a.configs) > 0
	if !named {
		address = cmp.Or(address, a.getenv(config.EnvAdmin))
	}
	var admin config.Admin
	if files := a.files(nil); len(files) > 0 && (named || address == "") {
		// An unreadable configuration file is an error only if --config named it. A file named by
		// SUBAK_CONFIG may be readable only by root, and other users must still be able to query
		// the node at the default address.
		if admin, err = config.LoadAdmin(files, a.env); err != nil && named && address == "" {
			return "", "", err
		}
	}
	if address == "" {
		address = cmp.Or(admin.Listen.Dial().String(), defaultAdmin)
		if admin.Listen.Network == "tcp" && strings.HasSuffix(address, ":0") {
			return "", "", &failure{exitBroken, errors.New("admin.listen has port 0 (any free port), so the node's address is unknown"), "set a port in admin.listen, or pass --admin"}
		}
	}
	if a.sendsToken {
		token, err = a.token(admin.TokenFile)
	}
	return address, token, err
}

func (a *nodeCommand) withClient(ctx context.Context, call func(context.Context, *api.Client) error) error {
	address, token, err := a.locate()
	if err != nil {
		return err
	}
	c, err := api.NewClient(api.ClientConfig{Address: address, Token: token, TokenFile: a.tokenSource, Timeout: a.timeout, Dial: a.dial})
	if err != nil {
		return &failure{exitUsage, err, "write --admin 127.0.0.1:7947 or --admin unix:/run/subak.sock"}
	}
	defer c.Close()
	return call(ctx, c)
}

// runWithClient adapts withClient for use as a cobra command's RunE.
func (a *nodeCommand) runWithClient(call func(ctx context.Context, c *api.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.withClient(cmd.Context(), func(ctx context.Context, c *api.Client) error { return call(ctx, c, args) })
	}
}

// show prints a result: value as JSON with --json, and text otherwise.
func (p *program) show(value any, text *page) error {
	if p.json {
		return printJSON(p.out, value)
	}
	return text.writeTo(p.out)
}

func printJSON(w io.Writer, value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	_, err = fmt.Fprintf(w, "%s\n", escapeControls(string(text)))
	return err
}

// escapeControls escapes the characters in JSON that the encoder leaves as they are, but that a terminal obeys.
func escapeControls(text string) string {
	var out strings.Builder
	for _, r := range text {
		if r >= unicode.MaxASCII && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
