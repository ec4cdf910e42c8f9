"""The only step of the toy kind."""

from mrcore.engine.spec import CustomTask, PartWrite, TaskSpec, TextSource
from mrcore.executors.base import Step
from mrcore.runtime.stages.runner import StageTasks


class ToyTasks(StageTasks):
    is_native = False
    target = PartWrite(is_result=True)

    def run_without_shuffle(self):
        work = CustomTask("toy", self.stage.reducer.log)
        specs = [
            TaskSpec(task, TextSource(spans), (work,), self.target, self.steps.grant.memory)
            for task, spans in enumerate(self.steps.sizing.splits[self.index, 0].tasks)
        ]
        parts, _ = self.steps.run(self.index, Step("map", specs, reads_input=True))
        self.count_maps(parts)
        return parts
