# SPDX-License-Identifier: Apache-2.0
import os
from pathlib import Path

import openai
import volley


class Ask:
    def __init__(self) -> None:  # once in each process
        self.client = openai.AsyncOpenAI(base_url=os.environ["VOLLEY_LIMIT_URL_LLM"], timeout=3600)

    async def __call__(self, prompt: str) -> str | None:
        messages = [{"role": "user", "content": prompt}]
        reply = await self.client.chat.completions.create(model=MODEL, messages=messages, max_completion_tokens=200)
        return reply.choices[0].message.content


MODEL, server = os.environ["MODEL"], {"VOLLEY_UPSTREAM_LLM": os.environ["SERVER_URL"]}
prompts = Path("prompts.txt").read_text().splitlines()
for answer in volley.map(Ask, prompts, batch=32, concurrency=1, env=server, secrets=["OPENAI_API_KEY"], errors="return"):
    print(answer)
