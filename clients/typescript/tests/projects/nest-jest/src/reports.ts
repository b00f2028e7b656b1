import { Injectable, Module, type OnModuleDestroy } from "@nestjs/common";
import { Client } from "holdfast-client";

@Injectable()
export class Reports implements OnModuleDestroy {
  constructor(private readonly locks: Client) {}

  nightly(): Promise<string | undefined> {
    return this.locks.once("nightly", { schedule: "0 4 * * * Europe/Berlin" }, () => "made")();
  }

  onModuleDestroy(): Promise<void> {
    return this.locks.close();
  }
}

@Module({ providers: [Reports, { provide: Client, useFactory: () => new Client({ timeoutMs: 30_000 }) }] })
export class ReportsModule {}
