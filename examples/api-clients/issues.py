# SPDX-License-Identifier: Apache-2.0
"""Print how many people have commented on each open issue of a repository."""

import os
import sys

from github import Auth, Github

hub = Github(auth=Auth.Token(os.environ["GITHUB_TOKEN"]), base_url="https://api.github.com")
for issue in hub.get_repo(sys.argv[1]).get_issues():
    print(issue.number, len({comment.user.login for comment in issue.get_comments()}))
