package cli

import (
	_ "embed"
	"io"

	"github.com/spf13/cobra"
)

// make reference generates both files from the Go types and their comments. They are checked in
// because comments are not available at run time.
var (
	//go:embed schemas/subak.schema.json
	configSchema string
	//go:embed schemas/openapi.json
	openAPI string
)

func (p *program) configSchemaCommand() *cobra.Command {
	return p.withJSONText(configSchema, &cobra.Command{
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
	return p.withJSONText(openAPI, &cobra.Command{
		Use:     "openapi",
		Short:   "Print the OpenAPI description of the admin API",
		Example: "  subak openapi > openapi.json",
	})
}

// withJSONText makes cmd print a fixed JSON document, with or without --json.
func (p *program) withJSONText(text string, cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(*cobra.Command, []string) error {
		_, err := io.WriteString(p.out, text)
		return err
	}
	return p.withJSON(cmd)
}
