/** @jest-environment jsdom */

import { Client } from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";

require("../../dom.cjs")({ test, expect }, [Client, FakeClient]);
