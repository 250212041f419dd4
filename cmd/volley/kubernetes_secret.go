// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/cluster/kubeapi"
)

// newKubernetesSecretCommand lets the coordinators of the Helm chart pass join tokens to each other. Their image has no kubectl.
func newKubernetesSecretCommand(a *app) *cobra.Command {
	var isSet bool
	c := &cobra.Command{
		Use: "kubernetes-secret NAME KEY", Hidden: true, Short: "Print a value of a Secret, or nothing if it has none", Args: cobra.ExactArgs(2),
		Long: "Print a value of a Secret, or nothing if it has none.\n" + exitHelp("kubernetes-secret"),
		RunE: func(cmd *cobra.Command, args []string) error {
			api, path, key := kubeapi.New("", "", ""), "secrets/"+url.PathEscape(args[0]), args[1]
			defer api.Close()
			if isSet {
				value, err := readToken(a.in)
				if err != nil {
					return err
				}
				return api.Do(cmd.Context(), http.MethodPatch, path, kubeapi.Object{"stringData": kubeapi.Object{key: value}}, nil)
			}
			var secret struct{ Data map[string][]byte }
			err := api.Do(cmd.Context(), http.MethodGet, path, nil, &secret)
			a.printf("%s", secret.Data[key])
			return err
		},
	}
	c.Flags().BoolVar(&isSet, "set", false, "set it to a line of standard input")
	return c
}
