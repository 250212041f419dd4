# SPDX-License-Identifier: Apache-2.0
"""Asks prompts with the client that argv names: plain and streamed, with a cached system prompt, and some with a photo."""

import base64
import os
import random
import sys

import volley

RULES = "Answer in capitals. " * 100
SERVER = os.environ["SERVER_URL"]


def read_photo() -> str:
    return base64.b64encode(random.Random(1).randbytes(2_000_000)).decode()


def parse(text: str) -> str:
    return text.strip()


class AskOpenAI:
    def __init__(self) -> None:
        import openai

        self.client = openai.AsyncOpenAI(base_url=SERVER + "/v1")

    async def __call__(self, n: int) -> str:
        content: list[dict] = [{"type": "text", "text": f"prompt {n}"}]
        if n % 49 == 0:
            content.append({"type": "image_url", "image_url": {"url": "data:image/jpeg;base64," + read_photo()}})
        messages = [{"role": "system", "content": RULES}, {"role": "user", "content": content}]
        request = {"model": "small", "max_completion_tokens": 200, "messages": messages}
        if n % 2:
            reply = await self.client.chat.completions.create(**request)
            return parse(reply.choices[0].message.content)
        if n % 10 == 2:  # a stream without usage, in which nobody could tell cached input from other input
            request["messages"] = messages[1:]
        else:
            request["stream_options"] = {"include_usage": True}
        stream = await self.client.chat.completions.create(**request, stream=True)
        return parse("".join([chunk.choices[0].delta.content async for chunk in stream if chunk.choices]))


class AskAnthropic:
    def __init__(self) -> None:
        import anthropic

        self.client = anthropic.AsyncAnthropic(base_url=SERVER)

    async def __call__(self, n: int) -> str:
        content: list[dict] = [{"type": "text", "text": f"prompt {n}"}]
        if n % 49 == 0:
            content.append({"type": "image", "source": {"type": "base64", "media_type": "image/jpeg", "data": read_photo()}})
        system = [{"type": "text", "text": RULES, "cache_control": {"type": "ephemeral"}}]
        request = {"model": "small", "max_tokens": 200, "system": system, "messages": [{"role": "user", "content": content}]}
        if n % 2:
            reply = await self.client.messages.create(**request)
            return parse(reply.content[0].text)
        async with self.client.messages.stream(**request) as stream:
            return parse(await stream.get_final_text())


ask = {"openai": AskOpenAI, "anthropic": AskAnthropic}[sys.argv[1]]
key = sys.argv[1].upper() + "_API_KEY"
for answer in volley.map(ask, range(int(sys.argv[2])), batch=32, concurrency=1, proxy={"127.0.0.1": "llm"}, secrets=[key]):
    print(answer)
