"""Sends SIGNAL to the first node in the middle of a burst. Every call must still be allowed."""

import asyncio
import os
import signal

from subak import AsyncSubak


async def main() -> None:
    name = os.environ["SIGNAL"]
    async with AsyncSubak(os.environ["NODES"], fail="closed", timeout=2) as client:
        calls = [asyncio.create_task(client.limit("billed", f"{name}{i % 20}")) for i in range(2000)]
        await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED)
        os.kill(int(os.environ["NODE_PID"]), signal.Signals[name])
        assert all(await asyncio.gather(*calls))


asyncio.run(main())
