// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/render"
)

// awsEnvOptions say how the variables for AWS clients are printed.
type awsEnvOptions struct {
	// keepSession: the key is the one in the environment, so a session token there belongs to it.
	keepSession bool

	shell, region, url string
	perService         bool
}

var awsRegionRE = lazyregexp.New(`^[a-z0-9-]{1,64}$`)

func (o *awsEnvOptions) register(c *cobra.Command) {
	const shells = "sh, fish or powershell"
	f := c.Flags()
	f.StringVar(&o.shell, "shell", "", "`syntax` of the lines: "+shells+" (default: by $SHELL, else sh)")
	f.StringVar(&o.region, "region", "", "`region` in ARNs; any will do (default: $AWS_REGION, else us-east-1)")
	f.StringVar(&o.url, "url", "", "`URL` of the endpoint, as behind a proxy (default: the coordinator's --http)")
	f.BoolVar(&o.perService, "per-service", false, "point only Batch, CloudWatch Logs and STS at Volley, and leave AWS_ENDPOINT_URL as it is")
	completeWords(c, "shell", shells)
}

// checkAndFillDefaults checks the flags and fills in the defaults that the environment has.
func (o *awsEnvOptions) checkAndFillDefaults(getenv func(string) string) error {
	byLogin := map[string]string{"fish": "fish", "pwsh": "powershell"}[filepath.Base(getenv("SHELL"))]
	o.shell, o.region = cmp.Or(o.shell, byLogin, "sh"), cmp.Or(o.region, getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), "us-east-1")
	if !slices.Contains([]string{"sh", "bash", "zsh", "fish", "powershell"}, o.shell) {
		return usagef("--shell %q: want sh, fish or powershell", o.shell)
	}
	if !awsRegionRE.MatchString(o.region) {
		return usagef("region %q: want lower-case letters, digits and '-', as in --region eu-west-1", o.region)
	}
	if u, err := url.Parse(o.url); o.url != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		return usagef("--url %q: want http://HOST:PORT or https://HOST", o.url)
	}
	return nil
}

// findURL asks the coordinator, unless --url was given.
func (o *awsEnvOptions) findURL(ctx context.Context, s *session) error {
	if o.url != "" {
		return nil
	}
	r, err := s.Aws().Settings(ctx)
	switch o.url = r.GetUrl(); {
	case err != nil:
		return err
	case o.url == "" && s.IsLocal():
		return &client.Error{Kind: client.Refused, Msg: noAwsEndpoint + startDevWithHTTP}
	case o.url == "":
		return &client.Error{Kind: client.Refused, Msg: noAwsEndpoint + "start the coordinator with --http HOST:PORT, or give the address of one that has it with --url"}
	}
	return nil
}

const (
	noAwsEndpoint    = "nothing serves the AWS Batch endpoint: "
	startDevWithHTTP = "start `volley dev --http 127.0.0.1:7481` here, and leave it running"
)

// endpointVariables returns what to set, and to unset because it would win, so that clients go to an endpoint.
func (o *awsEnvOptions) endpointVariables(endpoint string) (set [][2]string, unset []string) {
	ofServices := []string{"AWS_ENDPOINT_URL_BATCH", "AWS_ENDPOINT_URL_CLOUDWATCH_LOGS", "AWS_ENDPOINT_URL_STS"}
	unset = []string{"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT"}
	if !o.perService {
		return [][2]string{{"AWS_ENDPOINT_URL", endpoint}}, append(unset, ofServices...)
	}
	for _, name := range ofServices {
		set = append(set, [2]string{name, endpoint})
	}
	return set, unset
}

// shellLines returns the lines that make AWS clients use a key.
func (o *awsEnvOptions) shellLines(keyID, secret string) string {
	set, unset := o.endpointVariables(o.url)
	// Some clients prefer these to a key in the environment.
	unset = append(unset, "AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE")
	if !o.keepSession {
		unset = slices.Insert(unset, 0, "AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN", "AWS_CREDENTIAL_EXPIRATION") // they belong to another key
	}
	set = append(set, [][2]string{{"AWS_ACCESS_KEY_ID", keyID}, {"AWS_SECRET_ACCESS_KEY", secret}, {"AWS_REGION", o.region}, {"AWS_DEFAULT_REGION", o.region}}...)
	return o.formatVariables(set, unset)
}

// deadEndScript returns lines that fail, and leave AWS Batch clients with an address that does not exist.
func (o *awsEnvOptions) deadEndScript() string {
	fail := "false\n"
	if o.shell == "powershell" {
		fail = "throw 'volley aws env has failed'\n"
	}
	return o.formatVariables(o.endpointVariables("http://volley-aws-env-has-failed.invalid")) + fail
}

// formatVariables returns the lines that set variables, given as name and value, and unset others.
func (o *awsEnvOptions) formatVariables(set [][2]string, unset []string) string {
	var b strings.Builder
	switch o.shell {
	case "fish":
		fmt.Fprintf(&b, "set -e %s;\n", strings.Join(unset, " "))
		for _, v := range set {
			fmt.Fprintf(&b, "set -gx %s '%s';\n", v[0], strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(v[1]))
		}
	case "powershell":
		fmt.Fprintf(&b, "Remove-Item -ErrorAction Ignore Env:%s\n", strings.Join(unset, ", Env:"))
		for _, v := range set {
			fmt.Fprintf(&b, "$Env:%s = '%s'\n", v[0], powerShellQuoteRE.ReplaceAllString(v[1], "$0$0"))
		}
	default:
		for _, v := range set {
			fmt.Fprintf(&b, "export %s=%s\n", v[0], quoteForSh(v[1]))
		}
		fmt.Fprintf(&b, "unset %s\n", strings.Join(unset, " "))
	}
	return b.String()
}

var (
	// PowerShell ends a string at typographic quotes too.
	powerShellQuoteRE = lazyregexp.New(`['\x{2018}-\x{201b}]`)
	plainShWordRE     = lazyregexp.New(`^[A-Za-z0-9+/:._-]+$`)
)

func quoteForSh(s string) string {
	if plainShWordRE.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

func newAwsEnvCommand(a *app) *cobra.Command {
	var o awsEnvOptions
	c := &cobra.Command{
		Use:   "env",
		Short: "Print the variables that point AWS clients at Volley",
		Long: `Print shell lines that set the endpoint, your personal key and a region. The key has
your name, role and groups. In a cluster it ends with your present certificate, in 10
to 30 days; volley aws key create makes keys for services.

The lines send all services to Volley, so that nothing goes to AWS by mistake. For S3,
also set AWS_ENDPOINT_URL_S3. If the command fails,
it prints an address that does not exist.`,
		Example: "  eval \"$(volley aws env)\"\n  volley aws env --shell fish | source\n  volley aws env --shell powershell | Invoke-Expression",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.checkAndFillDefaults(a.getenv); err != nil {
				return err
			}
			err := printPersonalAwsEnv(cmd.Context(), a, o)
			if err != nil && !a.terminal(a.out) {
				// eval hides the exit status, and the commands after it would go to AWS with the user's real key.
				fmt.Fprint(a.out, o.deadEndScript())
			}
			return err
		},
	}
	o.register(c)
	return c
}

func printPersonalAwsEnv(ctx context.Context, a *app, o awsEnvOptions) error {
	if to, err := a.resolveTarget(); err == nil && to.Addr == "" && o.url == "" {
		awaitLocalServer(ctx, a)
	}
	err := a.withSession(ctx, func(s *session) error {
		if err := o.findURL(ctx, s); err != nil {
			return err
		}
		r, err := s.Aws().PersonalKey(ctx)
		if err != nil {
			return err
		}
		if at := r.GetKey().GetExpiresAt(); at != 0 && a.terminal(a.err) {
			fmt.Fprintf(a.err, "the key is valid until %s\n", render.Time(at))
		}
		_, err = fmt.Fprint(a.out, o.shellLines(r.GetKey().GetId(), r.GetSecret()))
		return err
	})
	if client.Kind(err) == client.Unreachable && errors.Is(err, fs.ErrNotExist) && a.addr() == "" { // there is no state directory
		return &client.Error{Kind: client.Unreachable, Err: err, Msg: noAwsEndpoint + startDevWithHTTP + ", or log in to a cluster"}
	}
	return err
}

// devStartTime is how long a `volley dev &` in the line before may take to serve.
const devStartTime = 3 * time.Second

// awaitLocalServer returns when the state directory is served, or after devStartTime.
func awaitLocalServer(ctx context.Context, a *app) {
	ctx, cancel := context.WithTimeout(ctx, devStartTime)
	defer cancel()
	for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
		if dir, err := opener(a).FindDir(false); err == nil && folder.IsServed(dir) {
			return
		}
	}
}
