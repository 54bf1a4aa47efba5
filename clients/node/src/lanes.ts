interface Lane {
  active: number;
  /** In order of arrival. */
  queued: Set<() => void>;
}

/**
 * Bounds the waiting calls of each lane, so that one backlog cannot take all connections. A lane is the
 * calls on the same limit and key, or budget, class and tenant. A node serves those in order anyway.
 */
export class Lanes {
  readonly #size: number;
  readonly #lanes = new Map<string, Lane>();

  constructor(size: number) {
    this.#size = size;
  }

  /** Runs `work` in the call's turn, or returns undefined if none came within `withinMs`. */
  async run<T>(call: object, withinMs: number, work: () => Promise<T>): Promise<T | undefined> {
    const id = JSON.stringify(call, ["name", "key", "budget", "class", "tenant"]);
    const lane = this.#lanes.get(id) ?? { active: 0, queued: new Set() };
    this.#lanes.set(id, lane);
    if (lane.active < this.#size) {
      lane.active++;
    } else if (!(await awaitTurn(lane, withinMs))) {
      return undefined;
    }
    try {
      return await work();
    } finally {
      const [startNext] = lane.queued;
      if (startNext) {
        startNext();
      } else if (--lane.active === 0) {
        this.#lanes.delete(id);
      }
    }
  }
}

function awaitTurn({ queued }: Lane, withinMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (started = true) => {
      clearTimeout(timer);
      queued.delete(end);
      resolve(started);
    };
    const timer = setTimeout(end, Math.min(withinMs, 2 ** 31 - 1), false);
    queued.add(end);
  });
}
