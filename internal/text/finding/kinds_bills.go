// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds that come from a job's bill. Their subject is the name of a limit.
var (
	BudgetUnused = define(topicBills, &Kind{
		Name:           "budget-unused",
		Severity:       Warning,
		Meaning:        "The job has a budget, but its tasks have used no limit, so nothing was counted. They may rightly have sent no request.",
		Remedy:         "name the API's host in `proxy`",
		CommandRemedy:  "name the API's host with `--set 'proxy={HOST: LIMIT}'`",
		FunctionRemedy: "name the API's host in proxy=",
		Separator:      ": ",
	})
	BudgetBypassed = define(topicBills, &Kind{
		Name:           "budget-bypassed",
		Severity:       Warning,
		Meaning:        "Records of a running job succeed while its budget sees no request. As an error, it stops the job as its budget would.",
		Remedy:         "check that `proxy` names the API's host, and that the client obeys $HTTPS_PROXY",
		FunctionRemedy: "check that proxy= names the API's host, and that the client obeys $HTTPS_PROXY",
		Separator:      ": ",
		Default:        Fail,
	})
	CallNotUnderstood = define(topicBills, &Kind{
		Name:      "call-not-understood",
		Severity:  Warning,
		Meaning:   "A POST under prices for tokens has succeeded, and its usage could not be read. As an error, it stops the job as its budget would.",
		Remedy:    "state its cost in millionths with the header `Volley-Cost: cost=N`, or add `request=` to the --price of the limit <subject>",
		Separator: ": ",
		Default:   Fail,
	})
	NoCredit = define(topicBills, &Kind{
		Name:      "no-credit",
		Severity:  Warning,
		Meaning:   "A server refuses requests because the account has no credit. As an error, it stops the job as its budget would.",
		Remedy:    "add credit, or raise the spending limit at the provider",
		Separator: ": ",
		Default:   Fail,
	})
	HTTPSEscapedLimit = define(topicBills, &Kind{
		Name:           "https-escaped-limit",
		Severity:       Warning,
		Default:        Fail,
		Meaning:        "The proxy could count only HTTPS connections, and not the requests in them.",
		Remedy:         "name the host in the job, as in `proxy: {HOST: <subject>}`",
		CommandRemedy:  "name the host, as in `--set 'proxy={HOST: <subject>}'`",
		FunctionRemedy: "name the host, as in proxy={HOST: \"<subject>\"}",
		Separator:      ": ",
	})
	ProxyUnused = define(topicBills, &Kind{
		Name:           "proxy-unused",
		Severity:       Warning,
		Meaning:        "No request went through the proxy that the job asks for. Its tasks may rightly have sent none.",
		Remedy:         "check the hosts in `proxy`, and that the client obeys $HTTPS_PROXY",
		FunctionRemedy: "check the hosts in proxy=, and that the client obeys $HTTPS_PROXY",
		Separator:      ": ",
	})
	ProxyNotTrusted = define(topicBills, &Kind{
		Name:      "proxy-not-trusted",
		Severity:  Warning,
		Meaning:   "A client broke off connections to the proxy, probably over the job's certificate.",
		Remedy:    "have it trust the file $SSL_CERT_FILE",
		Separator: ": ",
	})
	RequestGaveUp = define(topicBills, &Kind{
		Name:      "request-gave-up",
		Severity:  Warning,
		Meaning:   "A client gave up while its request waited for a limit.",
		Remedy:    "give the client a longer timeout, or send fewer requests at once",
		Separator: ": ",
	})
	RequestRefused = define(topicBills, &Kind{
		Name:     "request-refused",
		Severity: Warning,
		Meaning:  "A server has refused a request of a job in which tasks or records have failed.",
	})
	UsageEstimated = define(topicBills, &Kind{
		Name:      "usage-estimated",
		Severity:  Warning,
		Meaning:   "Answers reported no usage, so the bill has an estimate.",
		Remedy:    "ask for usage if the API can, as with stream_options.include_usage",
		Separator: ": ",
	})
	ModelWithoutPrice = define(topicBills, &Kind{
		Name:      "model-without-price",
		Severity:  Warning,
		Meaning:   "The cost and any budget of money leave out a model that has no price. As an error, it stops the job as its budget would.",
		Default:   Fail,
		Remedy:    "add it with `volley limit set <subject> --price`",
		Separator: ": ",
	})
	AnswersNotKept = define(topicBills, &Kind{
		Name:      "answers-not-kept",
		Severity:  Warning,
		Meaning:   "Answers could not be kept, and would be paid for again.",
		Remedy:    "see `volley du`",
		Separator: ": ",
	})
	QuotaIdle = define(topicBills, &Kind{
		Name:     "quota-idle",
		Severity: Info,
		Meaning:  "The job has used less than half of its limit. The hint names what has held it back, such as its CPUs or its `concurrency`.",
	})
	CallsPaidTwice = define(topicBills, &Kind{
		Name:      "calls-paid-twice",
		Severity:  Warning,
		Meaning:   "The search for a bad record has repeated calls that cost money.",
		Remedy:    "catch the error and report it for its record, or name a POST that only reads in the limit's --answer-path",
		Separator: ": ",
	})
	RecordsNotRetried = define(topicBills, &Kind{
		Name:      "records-not-retried",
		Severity:  Warning,
		Meaning:   "Records that failed together were not tried apart, since that would pay for their calls twice.",
		Remedy:    "catch the error and report it for its record, or name a POST that only reads in the limit's --answer-path",
		Separator: ": ",
	})
)
