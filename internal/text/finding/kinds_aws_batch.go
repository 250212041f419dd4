// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about requests and CloudFormation templates that were written for AWS.
var (
	AWSSettingIgnored = define(topicAWS, &Kind{
		Name:          "aws-setting-ignored",
		Severity:      Warning,
		Meaning:       "A member of a request or a property of a template has no effect in Volley.",
		IsOutsideJobs: true,
	})
	AWSResourceLeftOut = define(topicAWS, &Kind{
		Name:          "aws-resource-left-out",
		Severity:      Warning,
		Meaning:       "A rule, a target or an export of a template is not applied.",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	AWSJobCannotStart = define(topicAWS, &Kind{
		Name:          "aws-job-cannot-start",
		Severity:      Warning,
		Meaning:       "The jobs of a definition or a rule would be refused, or would fail to start.",
		IsOutsideJobs: true,
	})
	AWSValueGuessed = define(topicAWS, &Kind{
		Name:          "aws-value-guessed",
		Severity:      Warning,
		Meaning:       "A template uses the account or the region, and nobody has named it.",
		Remedy:        "name the account with `volley aws set --account`, or the region with --region",
		Separator:     ": ",
		IsOutsideJobs: true,
	})
	AWSLaunchesInstances = define(topicAWS, &Kind{
		Name:          "aws-launches-instances",
		Severity:      Critical,
		Meaning:       "A compute environment will launch EC2 instances, which cost money.",
		IsOutsideJobs: true,
	})
)
