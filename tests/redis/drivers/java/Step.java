/** What the driver does for one line. Its result is the answer. */
interface Step {
  Object run() throws Exception;

  /** A step that answers true unless it throws. */
  static Step of(Runnable action) {
    return () -> {
      action.run();
      return true;
    };
  }
}
