package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/config"
)

const defaultAdmin = "127.0.0.1:7947"

// asker is the common part of the commands that query a running node.
type asker struct {
	*program
	address, tokenFile string
	timeout            time.Duration
}

// withFlags adds the flags that locate the node to cmd, and --json.
func (a *asker) withFlags(cmd *cobra.Command) *cobra.Command {
	flags := cmd.Flags()
	flags.StringVar(&a.address, "admin", "", fmt.Sprintf("the node's admin address, HOST:PORT or unix:/PATH (env %s; default %s)", config.EnvAdmin, defaultAdmin))
	flags.StringVar(&a.tokenFile, "token-file", "", fmt.Sprintf("file with the node's admin token (env %s)", config.EnvTokenFile))
	flags.DurationVar(&a.timeout, "timeout", 5*time.Second, "how long to wait for an answer")
	return a.withJSON(cmd)
}

func (p *program) withJSON(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&p.json, "json", false, "print JSON instead of text")
	return cmd
}

// token is that of the flag's file, or else of the environment's; "" without either.
func (a *asker) token() (string, error) {
	if file := cmp.Or(a.tokenFile, a.getenv(config.EnvTokenFile)); file != "" {
		return config.ReadToken(file)
	}
	return "", nil
}

func (a *asker) ask(ctx context.Context, question func(context.Context, *api.Client) error) error {
	token, err := a.token()
	if err != nil {
		return err
	}
	c, err := api.NewClient(api.ClientConfig{Address: cmp.Or(a.address, a.getenv(config.EnvAdmin), defaultAdmin), Token: token, Timeout: a.timeout})
	if err != nil {
		return &failure{exitUsage, err, "write --admin 127.0.0.1:7947 or --admin unix:/run/subak.sock"}
	}
	defer c.Close()
	return question(ctx, c)
}

// asking is ask as the body of a command.
func (a *asker) asking(question func(ctx context.Context, c *api.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.ask(cmd.Context(), func(ctx context.Context, c *api.Client) error { return question(ctx, c, args) })
	}
}

// show prints a result: the value with --json, and otherwise the page.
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
	_, err = fmt.Fprintf(w, "%s\n", text)
	return err
}
