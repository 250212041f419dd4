// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// sharedFiles is the content of ~/.aws/config and ~/.aws/credentials.
type sharedFiles [2]string

func sharedFilePaths() [2]string {
	return [2]string{
		expandHome(cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename())),
		expandHome(cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename())),
	}
}

func expandHome(path string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~/") {
		return home + path[1:]
	}
	return path
}

func readSharedFiles() (files sharedFiles) {
	for i, path := range sharedFilePaths() {
		data, _ := os.ReadFile(path) // as for the SDK, a file that cannot be read is empty
		files[i] = string(data)
	}
	return files
}

var quotedProfile = lazyregexp.New(`\[profile +["'](.+)["']\]`)

// normalizeSharedFile removes what makes the SDK overlook a profile: the byte order marks and UTF-16 of
// Windows, and the quotes that `aws configure` puts around a name with spaces.
func normalizeSharedFile(text string) string {
	text, _, _ = transform.String(unicode.BOMOverride(transform.Nop), text) // it replaces what is invalid
	return quotedProfile.ReplaceAllString(text, "[profile $1]")
}

// loadSDKConfig has the SDK read the environment and the files. It takes only paths, so it gets private
// copies of the files that it would misread.
func (f sharedFiles) loadSDKConfig(ctx context.Context, options ...func(*config.LoadOptions) error) (aws.Config, error) {
	paths := sharedFilePaths()
	for i, text := range f {
		if normal := normalizeSharedFile(text); normal != text {
			file, err := os.CreateTemp("", "volley-aws-")
			if err != nil {
				return aws.Config{}, err
			}
			defer os.Remove(file.Name())
			_, err = file.WriteString(normal)
			if err = errors.Join(err, file.Close()); err != nil {
				return aws.Config{}, err
			}
			paths[i] = file.Name()
		}
	}
	return config.LoadDefaultConfig(ctx, append(options, config.WithSharedConfigFiles(paths[:1]), config.WithSharedCredentialsFiles(paths[1:]))...)
}

var (
	sectionLine = lazyregexp.New(`^\s*\[\s*(?:profile\s+)?(.*?)\s*\]`)
	settingLine = lazyregexp.New(`^(\s*)(\w+)\s*[=:]\s*["']?(.*?)["']?(?:\s+[#;].*)?\s*$`)
)

// parseProfile returns the settings of the current profile, since the SDK keeps to itself those that only
// the AWS command line uses. A nested one has a name such as s3.addressing_style.
func (f sharedFiles) parseProfile() map[string]string {
	wanted := cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"), "default")
	profile := map[string]string{}
	var section, parent string
	var parentIndent int
	for line := range strings.Lines(normalizeSharedFile(f[0]) + "\n" + normalizeSharedFile(f[1])) {
		if m := sectionLine.FindStringSubmatch(line); m != nil {
			section, parent = m[1], ""
		}
		m := settingLine.FindStringSubmatch(line)
		if m == nil || section != wanted {
			continue
		}
		switch indent, name, value := len(m[1]), strings.ToLower(m[2]), m[3]; {
		case parent != "" && indent > parentIndent:
			profile[parent+"."+name] = value
		case value == "":
			parent, parentIndent = name, indent
		default:
			parent, profile[name] = "", value
		}
	}
	return profile
}
