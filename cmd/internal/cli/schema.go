package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/admin/schemas"
)

func (p *program) configSchemaCommand() *cobra.Command {
	return p.withJSONText(schemas.Config, &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of the configuration, for editors",
		Long: `Print a JSON Schema with which an editor completes, explains and checks fields.
Save it beside the file, and begin the file with the line

  # yaml-language-server: $schema=subak.schema.json

as "subak init" does. Save it again after an upgrade. The schema covers field
names and types; "subak config check" also checks the constraints between fields.`,
		Example: "  subak config schema > subak.schema.json",
	})
}

func (p *program) openAPICommand() *cobra.Command {
	return p.withJSONText(schemas.OpenAPI, &cobra.Command{
		Use:     "openapi",
		Short:   "Print the OpenAPI description of the admin API",
		Example: "  subak openapi > openapi.json",
	})
}

// withJSONText makes cmd print a fixed JSON document, with or without --json.
func (p *program) withJSONText(text func() string, cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(*cobra.Command, []string) error {
		_, err := io.WriteString(p.out, text())
		return err
	}
	return p.withJSON(cmd)
}
