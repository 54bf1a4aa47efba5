//go:build sdks

package sdks

import (
	"context"
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

// This file starts the real coding agents. Each gets the team's key, and settings that turn off what
// needs the internet.

const task = "Read the notes."

// A program returns the command of an agent that uses the gateway at url.
type program func(url string) command

type command struct {
	path      string // in node_modules
	env, args []string
}

// run runs the command in dir, with an empty home.
func (c command) run(t *testing.T, dir string) (stdout, stderr string, err error) {
	path, err := filepath.Abs(filepath.Join("node_modules", c.path))
	if err != nil {
		t.Fatal(err)
	}
	args := append([]string{path}, c.args...)
	if strings.HasSuffix(path, "js") {
		args = append([]string{"node"}, args...)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var log strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = append(c.env, "HOME="+t.TempDir(), "TMPDIR="+t.TempDir(), "PATH="+os.Getenv("PATH"))
	cmd.Stderr = &log
	cmd.WaitDelay = time.Minute
	out, err := cmd.Output()
	return string(out), log.String(), err
}

func writeFile(t *testing.T, path, text string) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// codexConfig is the file that the guide shows.
//
//go:embed testdata/codex.toml
var codexConfig string

func codexCommand(env []string, more ...string) command {
	return command{"@openai/codex/bin/codex.js", env, append([]string{
		"exec", "--skip-git-repo-check", "--model", codexModel, "-c", `web_search="live"`,
		"-c", `approval_policy="never"`, "-c", "analytics.enabled=false", "-c", "feedback.enabled=false", "-c", "check_for_update_on_startup=false",
		"-c", "features.plugins=false", "-c", "features.apps=false", "-c", "features.shell_snapshot=false", task,
	}, more...)}
}

func (m *team) codexAsInTheGuide(url string) command {
	home := m.t.TempDir()
	writeFile(m.t, filepath.Join(home, "config.toml"), loopback.ReplaceAllString(codexConfig, loopback.FindString(url)))
	return codexCommand([]string{"KEY=" + m.keys[m.name], "CODEX_HOME=" + home})
}

func (m *team) codex(url string) command {
	return codexCommand([]string{"CODEX_API_KEY=" + m.keys[m.name]}, "-c", `openai_base_url="`+url+`/v1"`)
}

func (m *team) claudeCode(url string) command {
	return command{
		path: "@anthropic-ai/claude-code/cli-wrapper.cjs",
		env:  []string{"ANTHROPIC_AUTH_TOKEN=" + m.keys[m.name], "ANTHROPIC_BASE_URL=" + url, "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC=1", "DISABLE_AUTOUPDATER=1"},
		args: []string{"--print", task, "--model", m.apis[0].model, "--allowedTools", "Read"},
	}
}

func (m *team) geminiCLI(url string) command {
	home := m.t.TempDir()
	writeFile(m.t, filepath.Join(home, ".gemini", "settings.json"), encode(object{
		"security": object{"auth": object{"selectedType": "gemini-api-key"}},
		"privacy":  object{"usageStatisticsEnabled": false},
		"general":  object{"enableAutoUpdate": false},
	}))
	guide, err := os.ReadFile("../../docs/guides/tokens.md")
	if err != nil {
		m.t.Fatal(err)
	}
	env := []string{"GEMINI_CLI_HOME=" + home, "GEMINI_CLI_NO_RELAUNCH=true"}
	for _, export := range regexp.MustCompile(`export (\w*GEMINI_\S+)`).FindAllStringSubmatch(string(guide), -1) {
		env = append(env, strings.NewReplacer("$KEY", m.keys[m.name], "http://127.0.0.1:8080", url).Replace(export[1]))
	}
	return command{
		path: "@google/gemini-cli/bundle/gemini.js",
		env:  env,
		args: []string{"--skip-trust", "--model", geminiModel, "--prompt", task},
	}
}

// opencode runs the binary that the install script of opencode-ai would select.
func (m *team) opencode(url string) command {
	provider, version := m.sdk, "/v1"
	if m.sdk == "gemini" {
		provider, version = "google", "/v1beta"
	}
	model := "model-" + m.sdk
	config := object{"autoupdate": false, "provider": object{provider: object{
		"options": object{"baseURL": url + version, "apiKey": m.keys[m.name]},
		"models":  object{model: object{}},
	}}}
	return command{
		path: "opencode-linux-" + strings.Replace(runtime.GOARCH, "amd64", "x64-baseline", 1) + "/bin/opencode",
		env:  []string{"OPENCODE_CONFIG_CONTENT=" + encode(config), "OPENCODE_DISABLE_MODELS_FETCH=1"},
		args: []string{"run", "--pure", "--title", "notes", "--model", provider + "/" + model, task},
	}
}
