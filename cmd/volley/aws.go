// SPDX-License-Identifier: Apache-2.0

package main

import (
	"github.com/spf13/cobra"
)

func newAwsCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "aws COMMAND",
		Short: "Use Volley from clients of AWS Batch",
		Long: `With --http, volley dev and volley coordinator serve the API of AWS Batch, with
CloudWatch Logs for the output of jobs. The AWS CLI, the SDKs and workflow systems
use it like AWS.`,
		Example: "  volley dev --http 127.0.0.1:7481     # in another terminal\n  eval \"$(volley aws env)\"\n  aws batch describe-job-queues",
	},
		newAwsEnvCommand(a),
		newAwsKeyCommand(a),
		newAwsShowCommand(a),
		newAwsSetCommand(a),
		newAwsApplyCommand(a),
		newAwsStacksCommand(a),
	)
}
