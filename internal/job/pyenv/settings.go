// SPDX-License-Identifier: Apache-2.0

package pyenv

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/pelletier/go-toml/v2"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Settings say where packages come from, as variables of the installers. They may hold passwords.
type Settings map[string]string

// FileSettings are the variables that name a file. Settings have the file's content in place of its name.
var FileSettings = []string{"NETRC", "CONDARC"}

var (
	settingRE = lazyregexp.New(`^((PIP|UV)_((EXTRA_)?INDEX_URL|FIND_LINKS|NO_INDEX)|PIP_(TRUSTED_HOST|CERT|PRE|RETRIES|TIMEOUT)|` +
		`UV_(INDEX(_\w+)?|DEFAULT_INDEX|(ALLOW_)?INSECURE_HOST|NATIVE_TLS|OFFLINE|EXCLUDE_NEWER|TORCH_BACKEND|PYTHON_(INSTALL_MIRROR|DOWNLOADS))|CONDA_CHANNEL(S|_ALIAS))$`)
	iniEntryRE   = lazyregexp.New(`(?m)^\[(.*)\]|^([\w-]+)[ \t]*[=:](.*(?:\n[ \t]+\S.*)*)`)
	netrcEntryRE = lazyregexp.New(`machine\s+(\S+)(?:\s+(?:login|password|account)\s+(?:"[^"]*"|\S+))+`)
	plainHostRE  = lazyregexp.New(`http://(?:[^/\s]*@)?([^/\s]+)`)
	indexNameRE  = lazyregexp.New(`(^| )[\w.-]+=`)
	// loginRE matches the user and password of a URL, and the token of a conda channel.
	loginRE = lazyregexp.New(`(://)([^/\s]+)(@)|(/t/)([\w-]{16,})(/)`)
)

// HideLogins removes the passwords and tokens from the URLs in a text.
func HideLogins(text string) string { return loginRE.ReplaceAllString(text, "${1}${4}***${3}${6}") }

// Variables returns NAME=VALUE pairs as a map, in which the later ones win.
func Variables(env []string) map[string]string {
	values := make(map[string]string, len(env))
	for _, pair := range env {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	return values
}

// ReadSettings reads the variables and the files of pip, uv and conda, also those in dirs.
func ReadSettings(env map[string]string, dirs ...string) Settings {
	s, home := Settings{}, env["HOME"]
	config := cmp.Or(env["XDG_CONFIG_HOME"], home+"/.config")
	for _, dir := range append([]string{"/etc", "/etc/xdg/pip", "/etc/uv", home + "/.pip", home + "/Library/Application Support/pip", config + "/pip", config + "/uv"}, dirs...) {
		if env["PIP_CONFIG_FILE"] != "/dev/null" {
			s.readPipConfig(filepath.Join(dir, "pip.conf"))
		}
		if env["UV_NO_CONFIG"] == "" {
			s.readUvConfig(filepath.Join(dir, "uv.toml"))
		}
	}
	s.readPipConfig(env["PIP_CONFIG_FILE"])
	s.readUvConfig(env["UV_CONFIG_FILE"])
	for name, value := range env {
		s.setOption(name, value)
	}
	conda := map[string]any{}
	for _, path := range []string{"/etc/conda/.condarc", config + "/conda/.condarc", home + "/.conda/.condarc", home + "/.condarc", home + "/.mambarc", env["CONDARC"]} {
		var more map[string]any
		_ = yaml.Unmarshal([]byte(readOptional(path)), &more) // conda reports an invalid file
		maps.Copy(conda, more)
	}
	maps.DeleteFunc(conda, func(key string, _ any) bool { return !strings.Contains(key, "channel") })
	if text, err := json.Marshal(conda); err == nil && len(conda) > 0 {
		s["CONDARC"] = string(text)
	}
	return s
}

// setOption ignores options that belong to one machine, such as a proxy or a cache.
func (s Settings) setOption(name, value string) {
	name = strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	if settingRE.MatchString(name) && value != "" {
		s[strings.Replace(name, "UV_ALLOW_", "UV_", 1)] = value
	}
}

func (s Settings) readPipConfig(path string) {
	entries := iniEntryRE.FindAllStringSubmatch(commentRE.ReplaceAllString(readOptional(path), ""), -1)
	for _, wanted := range []string{"global", "install"} {
		section := ""
		for _, m := range entries {
			section = cmp.Or(m[1], section)
			if section == wanted {
				s.setOption("PIP_"+m[2], strings.Join(strings.Fields(m[3]), " "))
			}
		}
	}
}

func (s Settings) readUvConfig(path string) {
	var top map[string]any
	_ = toml.Unmarshal([]byte(readOptional(path)), &top) // uv reports an invalid file
	forPip, _ := top["pip"].(map[string]any)
	maps.Copy(top, forPip)
	for key, value := range top {
		items, isList := value.([]any)
		if !isList {
			items = []any{value}
		}
		var words []string
		for _, item := range items {
			index, isIndex := item.(map[string]any)
			name, _ := index["name"].(string)
			switch url := strings.TrimPrefix(fmt.Sprint(name, "=", index["url"]), "="); {
			case !isIndex:
				words = append(words, fmt.Sprint(item))
			case index["default"] == true:
				s["UV_DEFAULT_INDEX"] = url
			case index["explicit"] != true:
				words = append(words, url)
			}
		}
		s.setOption("UV_"+key, strings.Join(words, separatorOf("UV_"+key)))
	}
}

// separatorOf returns what stands between the values of an option.
func separatorOf(name string) string {
	if name == "UV_FIND_LINKS" || name == "UV_find-links" {
		return ","
	}
	return " "
}

// addLogins adds the entries of a .netrc for the hosts that the settings or the text name, and no others.
func (s Settings) addLogins(netrc, text string) {
	text += fmt.Sprint(s)
	for _, m := range netrcEntryRE.FindAllStringSubmatch(readOptional(netrc), -1) {
		if strings.Contains(text, "//"+m[1]+"/") || strings.Contains(text, "//"+m[1]+":") {
			s["NETRC"] += m[0] + "\n"
		}
	}
}

// ForBothInstallers returns settings in which pip and uv have each other's options, unless they have their own.
func (s Settings) ForBothInstallers() Settings {
	both := Settings{}
	for _, names := range [][]string{ // pip's, then uv's
		{"PIP_INDEX_URL", "UV_DEFAULT_INDEX", "UV_INDEX_URL"},
		{"PIP_EXTRA_INDEX_URL", "UV_INDEX", "UV_EXTRA_INDEX_URL"},
		{"PIP_FIND_LINKS", "UV_FIND_LINKS"},
		{"PIP_NO_INDEX", "UV_NO_INDEX"},
		{"PIP_TRUSTED_HOST", "UV_INSECURE_HOST"},
		{"PIP_CERT", "SSL_CERT_FILE"},
	} {
		pip, uv := names[0], names[len(names)-1]
		if value := cmp.Or(s[names[1]], s[uv]); value != "" {
			both[pip] = indexNameRE.ReplaceAllString(strings.ReplaceAll(value, separatorOf(uv), " "), "$1")
		} else if s[pip] != "" {
			both[uv] = strings.ReplaceAll(s[pip], " ", separatorOf(uv))
		}
	}
	uvSources := both["PIP_INDEX_URL"] + " " + both["PIP_EXTRA_INDEX_URL"] + " " + both["PIP_FIND_LINKS"]
	for _, m := range plainHostRE.FindAllStringSubmatch(uvSources, -1) { // uv takes http:// as it is, and pip ignores it
		both["PIP_TRUSTED_HOST"] = strings.TrimSpace(both["PIP_TRUSTED_HOST"] + " " + m[1])
	}
	maps.Copy(both, s)
	return both
}

// IsOn reports whether a switch is set.
func (s Settings) IsOn(name string) bool {
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(s[name]))
}
